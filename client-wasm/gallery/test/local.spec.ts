/** The gallery as `npm start` runs it, in Chromium. Later tests use the first one's photos. */

import assert from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { after, before, describe, test } from "node:test";

import type { Browser, Page } from "playwright-core";
import sharp from "sharp";

import { launchChromium } from "../../../tests/harness/browsers.mjs";
import { Scope } from "../../../tests/harness/scope.mjs";
import { LocalStack } from "../dev/local-stack.ts";
import { ROOT } from "../dev/repository.ts";
import { addPhoto, answer, button, card, deletePhoto, loaded, photoNames, screenshot, signInLocally, stateFolder } from "./browser.ts";
import { landscape } from "./photos.ts";

/** A slash is escaped in the user's folder, and markup must stay text. */
const USER = "ann/<b>ü";

describe("gallery with local rules", { timeout: 240_000 }, () => {
  const pageErrors: Error[] = [];
  const scope = new Scope();
  let folder: string;
  let stack: LocalStack;
  let browser: Browser;
  let page: Page;

  const status = async (url: string): Promise<number> => (await fetch(url, { method: "HEAD" })).status;

  before(async () => {
    folder = stateFolder();
    stack = new LocalStack(folder);
    [browser] = await Promise.all([launchChromium(scope), stack.start(0)]);
    page = await browser.newPage();
    page.on("pageerror", (error) => pageErrors.push(error));
    await page.goto(stack.url);
  });

  after(async () => {
    await Promise.allSettled([scope.close(), stack?.stop()]);
    rmSync(folder, { recursive: true, force: true });
  });

  test("a user of any name sees uploads as thumbnails, by name, and their usage", async () => {
    await button(page, "Sign in").waitFor();
    await screenshot(page, "sign-in");
    await signInLocally(page, USER);
    assert.equal(await page.locator("#user").innerText(), USER);
    await addPhoto(page, "hills.jpg", 3);
    await addPhoto(page, "dunes #1, ü.jpg", 8);
    await addPhoto(page, "lake.jpg", 4, 2 << 20);
    assert.deepEqual(await photoNames(page), ["dunes #1, ü.jpg", "hills.jpg", "lake.jpg"]);
    await page.locator("#quota", { hasText: /^2\.\d MiB of 1 GiB$/ }).waitFor();

    const thumbnail = await fetch(await loaded(card(page, "dunes").locator("img")), { headers: { accept: "image/webp" } });
    const { format, width, height } = await sharp(await thumbnail.arrayBuffer()).metadata();
    assert.deepEqual([format, width, height], ["webp", 200, 200]);
  });

  test("the large view steps through the photos, and downloads the original", async () => {
    await card(page, "lake.jpg").click();
    await loaded(page.getByAltText("lake.jpg"));
    await page.keyboard.press("ArrowLeft");
    await loaded(page.getByAltText("hills.jpg"));
    const original = await fetch(await page.getByRole("link", { name: "Download" }).getAttribute("href") ?? "");
    assert.match(original.headers.get("content-disposition") ?? "", /attachment.*hills\.jpg/);
    assert((await landscape(3)).equals(Buffer.from(await original.arrayBuffer())));
    await page.keyboard.press("Escape");
    await page.getByRole("dialog").waitFor({ state: "detached" });
  });

  test("share links open without sign-in, are listed after a reload, and end singly or with their photo", async () => {
    const links = page.getByRole("textbox", { name: "Link" });
    await card(page, "lake.jpg").click();
    await screenshot(page, "viewer");
    await button(page, "Share").click();
    await button(page, "Create link").click();
    const lasting = await links.inputValue();
    await page.getByLabel("Lifetime").selectOption("For a day");
    await button(page, "Create link").click();
    const expiring = await page.locator(".links li", { hasText: "Expires" }).getByRole("textbox").inputValue();
    assert.deepEqual([await status(lasting), await status(expiring), await status(lasting.replace(/\?.*/, ""))], [200, 200, 401]);

    await page.reload();
    await button(page, "Share links").click();
    await links.nth(1).waitFor();
    await screenshot(page, "links");
    await button(page.locator(".links li", { hasText: "Expires" }), "Revoke").click();
    await links.nth(1).waitFor({ state: "detached" });
    assert.deepEqual([await status(lasting), await status(expiring)], [200, 401]);
    await button(page, "Close").click();
    await deletePhoto(page, "lake.jpg", { isAsked: true });
    assert.equal(await status(lasting), 401);
  });

  test("refused uploads show their reason, a repeated name keeps both files, and a file that is no picture gets a placeholder", async () => {
    const buffer = Buffer.from("<h1>hello</h1>");
    await page.setInputFiles("#pick", [
      { name: "hills.jpg", mimeType: "image/jpeg", buffer },
      { name: "page.jpg", mimeType: "image/jpeg", buffer },
    ]);
    writeFileSync(join(folder, "huge.bin"), Buffer.alloc(51 << 20));
    await page.setInputFiles("#pick", join(folder, "huge.bin"));
    const reason = (name: string): Promise<string> => page.locator(".uploads li", { hasText: name }).getByRole("alert").innerText();
    assert.match(await reason("huge.bin"), /too large/);
    await card(page, "hills (2).jpg").waitFor();
    await card(page, "page.jpg").getByLabel("No preview").waitFor();
    await screenshot(page, "errors");
    await button(page, "Dismiss errors").click();
    await page.getByLabel("Uploads").waitFor({ state: "detached" });
  });

  test("Uppy uploads a renamed photo, and leaves the page usable", async () => {
    await button(page, "Review and add with Uppy").click();
    await page.locator(".uppy-Dashboard-input").first().setInputFiles({ name: "IMG_1.jpg", mimeType: "image/jpeg", buffer: await landscape(5) });
    await page.getByRole("button", { name: "Edit file" }).click();
    await page.getByRole("textbox", { name: "Name" }).fill("valley.jpg");
    await button(page, "Save changes").click();
    await screenshot(page, "uppy");
    await button(page, "Upload 1 file").click();
    await button(page, "Done").click();
    await card(page, "valley.jpg").getByRole("button").click();
    await loaded(page.getByAltText("valley.jpg"));
    await button(page, "Close").click();
  });

  test("the next user of a tab sees none of these photos", async () => {
    await button(page, "Sign out").click();
    await signInLocally(page, "bob");
    assert.deepEqual(await photoNames(page), []);
    await screenshot(page, "empty");
  });

  test("a HEIC photo gets a thumbnail", async () => {
    await page.setInputFiles("#pick", join(ROOT, "../../tests/images/heic/phone.heic"));
    await loaded(card(page, "phone.heic").locator("img"));
    // Windows has no type for the extension, unless a codec is installed.
    const buffer = readFileSync(join(ROOT, "../../tests/images/heic/phone.heic"));
    await page.setInputFiles("#pick", { name: "IMG_1.HEIC", mimeType: "application/octet-stream", buffer });
    await loaded(card(page, "IMG_1.HEIC").locator("img"));
    await card(page, "IMG_1.HEIC").click();
    await loaded(page.getByAltText("IMG_1.HEIC"));
    const original = await fetch(await page.getByRole("link", { name: "Download" }).getAttribute("href") ?? "", { method: "HEAD" });
    assert.equal(original.headers.get("content-type"), "image/heic");
    await button(page, "Close").click();
  });

  test("renaming a folder to a name that exists asks before it merges", async () => {
    const save = async (action: string, name: string, reply?: string): Promise<void> => {
      await button(page, action).click();
      await page.getByRole("textbox", { name: "Name" }).fill(name);
      await button(page, "Save").click();
      if (reply) await answer(page, reply);
      await page.getByRole("dialog").first().waitFor({ state: "detached" });
    };
    for (const name of ["Old", "New"]) await save("New folder", name);
    await page.getByRole("link", { name: "Old" }).click();
    for (const [reply, name] of [["Cancel", "Old"], ["Merge", "New"]] as const) {
      await save("Rename", "New", reply);
      await page.locator(".title", { hasText: name }).waitFor();
    }
  });

  test("the development server does not serve the admin key, and no page threw an error", async () => {
    for (const path of [`/${relative(ROOT, stack.adminKeyFile)}`, `/@fs${stack.adminKeyFile}`]) {
      assert.equal((await fetch(stack.url + path)).status, 403);
    }
    assert.deepEqual(pageErrors, []);
  });
});
