/** Operates the gallery as a user does. */

import { mkdirSync, mkdtempSync } from "node:fs";
import { join } from "node:path";

import type { Locator, Page } from "playwright-core";

import { ROOT } from "../dev/repository.js";
import { landscape } from "./photos.js";

/** A new state folder, beside the one of `npm start`. */
export function stateFolder(): string {
  mkdirSync(join(ROOT, ".state"), { recursive: true });
  return mkdtempSync(join(ROOT, ".state/test-"));
}

export function button(parent: Page | Locator, name: string): Locator {
  return parent.getByRole("button", { name, exact: true });
}

export async function signInLocally(page: Page, name: string): Promise<void> {
  await page.getByLabel("User name").fill(name);
  await button(page, "Sign in").click();
  await page.locator("main li, #empty").first().waitFor();
}

/** Signs in at the provider, and loads `in-page.ts`. */
export async function signIn(page: Page, account: string): Promise<void> {
  await button(page, "Sign in").click();
  await button(page, `Continue as ${account}`).click();
  await page.locator("#user", { hasText: account }).waitFor();
  await page.locator("main li, main .panel").first().waitFor();
  await page.evaluate('import("/test/in-page.ts").then(() => undefined)');
}

/** Chooses a picture in the file picker. Decoders ignore the padding. */
export async function pickPhoto(page: Page, name: string, seed: number, paddingBytes = 0): Promise<void> {
  const buffer = Buffer.concat([await landscape(seed), Buffer.alloc(paddingBytes, seed)]);
  await page.setInputFiles("#pick", { name, mimeType: "image/jpeg", buffer });
}

/** Uploads a picture, and waits until it is displayed. */
export async function addPhoto(page: Page, name: string, seed: number, paddingBytes = 0): Promise<void> {
  await pickPhoto(page, name, seed, paddingBytes);
  await loaded(card(page, name).locator("img"));
}

export async function deletePhoto(page: Page, name: string): Promise<void> {
  await card(page, name).click();
  page.once("dialog", (dialog) => void dialog.accept());
  await button(page.getByRole("dialog"), "Delete").click();
  await card(page, name).waitFor({ state: "detached" });
}

export function card(page: Page, name: string): Locator {
  return page.locator("#files li", { hasText: name });
}

/** Waits for an image, and resolves to the URL that the browser chose. Fails if it is broken. */
export function loaded(image: Locator): Promise<string> {
  return image.evaluate((element: HTMLImageElement) => new Promise<string>((resolve, reject) => {
    element.addEventListener("load", () => resolve(element.currentSrc));
    element.addEventListener("error", () => reject(new Error(`${element.currentSrc} is broken`)));
    if (element.complete && element.naturalWidth > 0) resolve(element.currentSrc);
  }));
}

/** A displayed photo's key. */
export async function keyOf(page: Page, name: string): Promise<string> {
  return decodeURIComponent(new URL(await loaded(card(page, name).locator("img"))).pathname.replace("/o/gallery/", ""));
}

/** The displayed photos, in their order. */
export function photoNames(page: Page): Promise<string[]> {
  return page.locator("#files .name").allTextContents();
}

/** Saves screenshots at the widths of a desktop and a phone, if `$GALLERY_SHOTS` names a folder. */
export async function screenshot(page: Page, name: string): Promise<void> {
  const [folder, desktop] = [process.env.GALLERY_SHOTS, page.viewportSize()];
  if (!folder || desktop === null) return;
  await page.screenshot({ path: join(folder, `${name}.png`) });
  await page.setViewportSize({ width: 390, height: 780 });
  await page.screenshot({ path: join(folder, `${name}-phone.png`), animations: "disabled" });
  await page.setViewportSize(desktop);
}
