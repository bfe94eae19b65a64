// What a visitor does in the starter app.

import { readFileSync } from "node:fs";

/** Browsers on some systems give a HEIC file no media type of its own. */
export const PHONE_PHOTO = {
  name: "IMG 0001.HEIC",
  mimeType: "application/octet-stream",
  buffer: readFileSync(new URL("../images/heic/phone.heic", import.meta.url)),
};

/** Signs in from the app's first page, through the login page of `provider.mjs`. */
export async function signIn(page, account) {
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByLabel("Account").fill(account);
  await page.getByRole("button", { name: "Continue" }).click();
  await page.getByRole("heading", { name: "Photos" }).waitFor();
}

export async function addPhoto(page, file = PHONE_PHOTO) {
  await page.locator("input[type=file]").setInputFiles(file);
  await untilThumbnail(page, file.name);
}

/** Waits until the browser has decoded the thumbnail. */
export function untilThumbnail(page, name) {
  return page.waitForFunction((alt) => [...document.images].some((image) => image.alt === alt && image.naturalWidth > 0), name);
}

export async function deletePhoto(page, name) {
  page.once("dialog", (dialog) => dialog.accept());
  await page.getByRole("button", { name: `Delete ${name}` }).click();
  await page.getByAltText(name).waitFor({ state: "detached" });
}

/** Returns a list that collects the page's uncaught errors, and what its Content Security Policy blocks. */
export function collectProblems(page) {
  const problems = [];
  page.on("pageerror", (error) => problems.push(error.message));
  page.on("console", (message) => {
    if (message.text().includes("Content Security Policy")) problems.push(message.text());
  });
  return problems;
}
