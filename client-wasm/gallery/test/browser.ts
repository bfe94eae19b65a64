/** Operates the gallery as a user does. */

import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";

import type { Locator, Page } from "playwright-core";

import { ROOT } from "../dev/repository.ts";
import { landscape } from "./photos.ts";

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
  await page.locator("main li, main .panel, #empty").first().waitFor();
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

/** Answers the open question with the button of this name. */
export async function answer(page: Page, name: string): Promise<void> {
  await button(page.locator(".question"), name).click();
}

/** Waits for a notice. */
export async function told(page: Page, text: string | RegExp): Promise<void> {
  await page.locator(".toast:visible", { hasText: text }).waitFor();
}

/** The page asks first if the photo is shared, or is somebody else's. */
export async function deletePhoto(page: Page, name: string, { isAsked = false } = {}): Promise<void> {
  await card(page, name).click();
  await button(page.getByRole("dialog"), "Delete").click();
  if (isAsked) await answer(page, "Move to trash");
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

/** Saves screenshots at the widths of a desktop and a phone, light and dark, if `$GALLERY_SHOTS` names a folder. */
export async function screenshot(page: Page, name: string): Promise<void> {
  const folder = process.env.GALLERY_SHOTS;
  const viewport = page.viewportSize();
  if (!folder || viewport === null) return;
  const devices = { desktop: { width: 1280, height: 720 }, phone: { width: 390, height: 780 } };
  for (const [device, size] of Object.entries(devices)) {
    await page.setViewportSize(size);
    for (const colorScheme of ["dark", "light"] as const) {
      await page.emulateMedia({ colorScheme });
      await page.screenshot({ path: join(folder, `${name}-${device}-${colorScheme}.png`), animations: "disabled" });
    }
  }
  await page.setViewportSize(viewport);
}

/** Follows the link of a place or a folder. */
export async function go(page: Page, name: string): Promise<void> {
  await page.getByRole("link", { name }).first().click();
}

/** Ticks the checkboxes of files and folders. */
export async function select(page: Page, ...names: string[]): Promise<void> {
  for (const name of names) {
    await page.getByLabel(`Select ${name}`, { exact: true }).check();
  }
}

/** Waits until the elements of `selector` have exactly these texts, in this order. A live listing follows a change a little later. */
export async function shows(page: Page, texts: readonly string[], selector = ".items li .name"): Promise<void> {
  try {
    await page.waitForFunction(
      (wanted) => JSON.stringify([...document.querySelectorAll(wanted.selector)].map((element) => element.textContent)) === wanted.json,
      { selector, json: JSON.stringify(texts) },
    );
  } catch (timeout) {
    assert.deepEqual(await page.locator(selector).allTextContents(), texts);
    throw timeout;
  }
}

/** Clicks `trigger`, and resolves to the file that the browser saves. */
export async function downloaded(trigger: Locator): Promise<{ name: string; bytes: Buffer }> {
  const [download] = await Promise.all([trigger.page().waitForEvent("download"), trigger.click()]);
  return { name: download.suggestedFilename(), bytes: readFileSync(await download.path()) };
}

/** Opens a PDF of `pdfs.ts`, and waits for its first page. Fails unless the app serves the font that PDF.js asks for. */
export async function openPdf(page: Page, name: string): Promise<void> {
  const [font] = await Promise.all([page.waitForResponse(/FoxitDingbats\.pfb$/), card(page, name).click()]);
  assert((await font.body()).equals(readFileSync(join(ROOT, "node_modules/pdfjs-dist/standard_fonts/FoxitDingbats.pfb"))));
  await page.getByLabel("Page 1", { exact: true }).locator("canvas").waitFor();
}
