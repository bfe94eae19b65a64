/** Steps of several clicks that the tests of changes share. */

import type { Page } from "playwright-core";

import { button, shows } from "./browser.ts";

export function trashShows(page: Page, names: readonly string[]): Promise<void> {
  return shows(page, names, "#trash .name");
}

/** Presses a button of the selection. */
export function act(page: Page, name: string): Promise<void> {
  return button(page.getByLabel("Selection", { exact: true }), name).click();
}

export async function renameSelection(page: Page, name: string): Promise<void> {
  await act(page, "Rename");
  await page.getByRole("textbox", { name: "Name" }).fill(name);
  await button(page, "Save").click();
}

/** Moves the selection. `steps` are the buttons that lead to the destination. */
export async function moveTo(page: Page, ...steps: string[]): Promise<void> {
  await act(page, "Move");
  for (const name of [...steps, "Move here"]) {
    await button(page.getByRole("dialog"), name).click();
  }
}

/** Shares the selected folder with an address and by a link, and resolves to the link. */
export async function shareSelection(page: Page, email: string): Promise<string> {
  await act(page, "Share");
  await page.getByLabel("Recipient").fill(email);
  await page.getByLabel("Role").selectOption("Editor");
  await button(page, "Add").click();
  await button(page, "Revoke").waitFor();
  await button(page, "Create link").click();
  const link = await page.getByRole("textbox", { name: "Link" }).inputValue();
  await button(page, "Close").click();
  return link;
}
