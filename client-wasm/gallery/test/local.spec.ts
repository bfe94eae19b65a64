/** The gallery as `npm start` runs it, in Chromium. Later tests use the first one's photos. */

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { relative } from "node:path";
import { after, before, describe, test } from "node:test";

import type { Browser, BrowserContextOptions, Page } from "playwright-core";
import sharp from "sharp";

import { LocalStack } from "../dev/local-stack.js";
import { ROOT } from "../dev/repository.js";
import { addPhoto, button, card, deletePhoto, launch, loaded, photoNames, pickPhoto, screenshot, signInLocally, stateFolder } from "./browser.js";
import { fillLibrary, visitLibrary } from "./large-library.js";
import { landscape } from "./photos.js";
import { openSlowSite } from "./slow-site.mjs";

/** A slash is escaped in the user's folder, and markup must stay text. */
const USER = "ann/<b>ü";

describe("gallery with local rules", { timeout: 480_000 }, () => {
  const pageErrors: Error[] = [];
  let folder: string;
  let stack: LocalStack;
  let slow: Awaited<ReturnType<typeof openSlowSite>>;
  let browser: Browser;
  let page: Page;

  async function open(url: string, options: BrowserContextOptions = {}): Promise<Page> {
    const opened = await browser.newPage(options);
    opened.setDefaultTimeout(60_000);
    opened.on("pageerror", (error) => pageErrors.push(error));
    await opened.goto(url);
    return opened;
  }

  const status = async (url: string): Promise<number> => (await fetch(url, { method: "HEAD" })).status;

  before(async () => {
    folder = stateFolder();
    stack = new LocalStack(folder);
    [browser] = await Promise.all([launch(), stack.start(0)]);
    [page, slow] = await Promise.all([open(stack.url), openSlowSite(stack.nodeUrl, folder)]);
  });

  after(async () => {
    await Promise.allSettled([browser?.close(), slow?.close(), stack?.stop()]);
    rmSync(folder, { recursive: true, force: true });
  });

  test("a user of any name sees uploads as thumbnails, newest first, and their usage", async () => {
    await button(page, "Sign in").waitFor();
    await screenshot(page, "sign-in");
    await signInLocally(page, USER);
    assert.equal(await page.locator("#user").innerText(), USER);
    await addPhoto(page, "hills.jpg", 3);
    await addPhoto(page, "dunes #1, ü.jpg", 8);
    await addPhoto(page, "lake.jpg", 4, 2 << 20);
    assert.deepEqual(await photoNames(page), ["lake.jpg", "dunes #1, ü.jpg", "hills.jpg"]);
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
    await button(page, "Create link").click();
    const lasting = await links.inputValue();
    await page.getByLabel("Lifetime").selectOption("For a day");
    await button(page, "Create link").click();
    const expiring = await page.locator(".links li", { hasText: "Expires" }).getByRole("textbox").inputValue();
    await screenshot(page, "viewer");
    assert.deepEqual([await status(lasting), await status(expiring), await status(lasting.replace(/\?.*/, ""))], [200, 200, 401]);

    await page.reload();
    await button(page, "Share links").click();
    await links.nth(1).waitFor();
    await screenshot(page, "links");
    await button(page.locator(".links li", { hasText: "Expires" }), "Revoke").click();
    await links.nth(1).waitFor({ state: "detached" });
    assert.deepEqual([await status(lasting), await status(expiring)], [200, 401]);
    await button(page, "Close").click();
    await deletePhoto(page, "lake.jpg");
    assert.equal(await status(lasting), 401);
  });

  test("refused uploads show their reason, and a file that is no picture gets a placeholder", async () => {
    const buffer = Buffer.from("<h1>hello</h1>");
    await page.setInputFiles("#pick", [
      { name: "notes.txt", mimeType: "text/plain", buffer },
      { name: "hills.jpg", mimeType: "image/jpeg", buffer },
      { name: "page.jpg", mimeType: "image/jpeg", buffer },
    ]);
    const reason = (name: string): Promise<string> => page.locator(".uploads li", { hasText: name }).getByRole("alert").innerText();
    assert.match(await reason("notes.txt"), /not JPEG/);
    assert.match(await reason("hills.jpg"), /already have/);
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

  test("an upload shows progress, pauses, and waits while the page is offline", async () => {
    const phone = await open(slow.url, { colorScheme: "dark" });
    await signInLocally(phone, USER);
    await loaded(card(phone, "hills.jpg").locator("img"));
    slow.up.bitsPerSecond = 2_000_000;
    await Promise.all([slow.up.after(100_000), pickPhoto(phone, "pass.jpg", 6, 8 << 20)]);
    slow.up.bitsPerSecond = 0;
    await phone.locator('.uploads progress:not([value="0"])').waitFor();
    await button(phone, "Pause").click();
    await phone.getByText(/^Paused at .* of 8\.\d MiB$/).waitFor();
    await phone.context().setOffline(true);
    await phone.getByText("You are offline").waitFor();
    await button(phone, "Resume").click();
    await screenshot(phone, "offline");
    slow.up.bitsPerSecond = Infinity;
    await phone.context().setOffline(false);
    await loaded(card(phone, "pass.jpg").locator("img"));
    await phone.getByText("You are offline").waitFor({ state: "detached" });
    await phone.close();
  });

  test("the next user of a tab sees none of these photos", async () => {
    await button(page, "Sign out").click();
    await signInLocally(page, "bob");
    assert.deepEqual(await photoNames(page), []);
    await screenshot(page, "empty");
  });

  test("200 photos load at 2 Mbit/s, and a reload fetches none again", async (t) => {
    const { names, bytes } = await fillLibrary(stack, "alice", 200);
    slow.up.bitsPerSecond = slow.down.bitsPerSecond = 2_000_000;
    const laptop = await open("about:blank", { deviceScaleFactor: 2 });
    const visit = (enter: () => Promise<unknown>) => visitLibrary(laptop, slow.down, names.length, enter);

    const first = await visit(() => laptop.goto(slow.url).then(() => signInLocally(laptop, "alice")));
    assert.deepEqual((await photoNames(laptop)).sort(), names);
    assert.equal(first.fetched, 200);
    assert(first.bytes > first.imageBytes, "the thumbnails crossed the link");
    assert(first.bytes < bytes / 10, `${first.bytes} bytes for originals of ${bytes}`);

    let again = await visit(() => laptop.reload());
    // Once a day the signer's window ends, and all URLs change.
    if (again.urls[0] !== first.urls[0]) again = await visit(() => laptop.reload());
    assert.equal(again.fetched, 0);
    assert(again.bytes < 100_000, `the reload took ${again.bytes} bytes`);
    t.diagnostic(`originals: ${bytes} bytes; thumbnails: ${first.imageBytes} bytes`);
    t.diagnostic(`first visit: ${first.summary}`);
    t.diagnostic(`reload: ${again.summary}`);
    await laptop.evaluate(() => scrollTo(0, 0));
    await screenshot(laptop, "gallery");
  });

  test("the development server does not serve the admin key, and no page threw an error", async () => {
    for (const path of [`/${relative(ROOT, stack.adminKeyFile)}`, `/@fs${stack.adminKeyFile}`]) {
      assert.equal((await fetch(stack.url + path)).status, 403);
    }
    assert.deepEqual(pageErrors, []);
  });
});
