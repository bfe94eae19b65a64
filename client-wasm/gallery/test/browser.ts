/** Starts Chromium, and operates the gallery as a user does. */

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";

import { type Browser, chromium, type Page } from "playwright-core";

const NAMES = ["chromium", "chromium-browser", "google-chrome"];

/** Uses `$CHROMIUM`, or looks on the PATH. */
export function launch(trustFlag: string): Promise<Browser> {
  const candidates = (process.env.PATH ?? "").split(delimiter).flatMap((folder) => NAMES.map((name) => join(folder, name)));
  const executablePath = process.env.CHROMIUM ?? candidates.find(existsSync);
  if (executablePath === undefined) {
    throw new Error("Chromium was not found: install it, or set CHROMIUM to its path");
  }
  return chromium.launch({ executablePath, args: [trustFlag, "--disable-gpu", "--disable-quic", "--disable-background-networking"] });
}

/** Signs in at the provider, and loads `in-page.ts`. */
export async function signIn(page: Page, account: string): Promise<void> {
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByRole("button", { name: `Continue as ${account}` }).click();
  await page.locator("#user", { hasText: account }).waitFor();
  await page.locator("#photos li, #empty:visible").first().waitFor();
  await page.evaluate('import("/test/in-page.ts").then(() => undefined)');
}

/** Uploads a picture, and waits until it is displayed. Decoders ignore the padding. */
export async function addPhoto(page: Page, name: string, hue: number, paddingBytes = 0): Promise<void> {
  const png = Buffer.from(await page.evaluate((value) => testing.landscape(value), hue), "base64");
  await page.setInputFiles("#pick", { name, mimeType: "image/png", buffer: Buffer.concat([png, Buffer.alloc(paddingBytes)]) });
  await page.locator("#photos li", { hasText: name }).locator("img[src]").evaluate((image: HTMLImageElement) => image.decode());
}

/** The displayed photos, in alphabetical order. */
export async function photoNames(page: Page): Promise<string[]> {
  return (await page.locator("#photos span").allTextContents()).sort();
}

/** Saves a screenshot if `$GALLERY_SHOTS` names a folder. */
export async function screenshot(page: Page, name: string): Promise<void> {
  if (process.env.GALLERY_SHOTS) {
    await page.screenshot({ path: join(process.env.GALLERY_SHOTS, `${name}.png`) });
  }
}
