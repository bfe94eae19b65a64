/** The gallery's production build in Chromium, behind a shaped link. */

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { after, before, describe, test } from "node:test";

import type { Browser, BrowserContextOptions, Page } from "playwright-core";

import { launchChromium } from "../../../tests/harness/browsers.mjs";
import { Scope } from "../../../tests/harness/scope.mjs";
import { LocalStack } from "../dev/local-stack.ts";
import { addPhoto, button, card, loaded, photoNames, pickPhoto, screenshot, signInLocally, stateFolder } from "./browser.ts";
import { fillLibrary, visitLibrary } from "./large-library.ts";
import { openSlowSite } from "./slow-site.mjs";

describe("gallery on a slow link", { timeout: 480_000 }, () => {
  const pageErrors: Error[] = [];
  const scope = new Scope();
  let folder: string;
  let stack: LocalStack;
  let slow: Awaited<ReturnType<typeof openSlowSite>>;
  let browser: Browser;

  async function open(url: string, options: BrowserContextOptions = {}): Promise<Page> {
    const opened = await browser.newPage(options);
    opened.on("pageerror", (error) => pageErrors.push(error));
    await opened.goto(url);
    return opened;
  }

  before(async () => {
    folder = stateFolder();
    stack = new LocalStack(folder);
    [browser] = await Promise.all([launchChromium(scope), stack.start(0)]);
    slow = await openSlowSite(stack.nodeUrl, folder);
  });

  after(async () => {
    await Promise.allSettled([scope.close(), slow?.close(), stack?.stop()]);
    rmSync(folder, { recursive: true, force: true });
  });

  test("an upload shows progress, pauses, and waits while the page is offline", async () => {
    const phone = await open(slow.url, { colorScheme: "dark" });
    await signInLocally(phone, "ann");
    await addPhoto(phone, "hills.jpg", 3);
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

  test("no page threw an error", () => assert.deepEqual(pageErrors, []));
});
