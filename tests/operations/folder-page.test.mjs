// The page of a folder link, in Chromium. HOLDFAST_SHOTS names a folder for screenshots.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { launchChromium } from "../harness/browsers.mjs";
import { forEachNumber } from "../harness/server.mjs";
import { scene } from "../images/pictures.mjs";
import { extracted, FolderLinks, RULES } from "./folder-links.mjs";

const HOSTILE = `"'><img src=x onerror=alert(1)><script>alert(1)&amp;`;
const LONG = `${"A very long name ".repeat(10)}.txt`;
const ENTRIES_PER_PAGE = 250;

test("the page of a folder link", async (t) => {
  const links = await FolderLinks.start(t);
  const picture = await scene(900, 600).flatten().jpeg().toBuffer();
  const files = {
    "Week 10/a.txt": "a",
    "week 2/Monday/b.txt": "b",
    "IMG 10.jpg": picture,
    "IMG 9.jpg": picture,
    "Notes 10.txt": "ten",
    "notes 2.txt": "two",
    [LONG]: "long",
  };
  await links.fill("Trip", files);
  const { url } = await links.share("Trip");
  const page = await (await launchChromium(links.scope)).newPage();
  const namesIn = (section) => page.locator(`.${section} .name`).allTextContents();
  const link = (name) => page.getByRole("link", { name });
  const heading = () => page.getByRole("heading", { level: 1 }).textContent();
  const thumbnailWidths = () => page.locator("img").evaluateAll((images) => Promise.all(images.map((image) => image.decode().then(() => image.naturalWidth))));
  async function follow(name) {
    await Promise.all([page.waitForEvent("load"), link(name).click()]);
  }

  await t.test("sorts numbers by their value, and shows thumbnails", async () => {
    await page.goto(url);
    assert.equal(await page.title(), "Trip");
    assert.deepEqual(await namesIn("folders"), ["week 2", "Week 10"]);
    assert.deepEqual(await namesIn("pictures"), ["IMG 9.jpg", "IMG 10.jpg"]);
    assert.deepEqual(await namesIn("files"), [LONG, "notes 2.txt", "Notes 10.txt"]);
    assert.deepEqual(await thumbnailWidths(), [400, 400]);
    assert.doesNotMatch(await page.content(), /users|\bann\b/);
  });

  await t.test("fits a phone", async () => {
    for (const width of [320, 390, 1280]) {
      await page.setViewportSize({ width, height: 800 });
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width);
      if (process.env.HOLDFAST_SHOTS) await page.screenshot({ path: join(process.env.HOLDFAST_SHOTS, `folder-page-${width}.png`) });
    }
  });

  await t.test("downloads all files with one click", async () => {
    const [download] = await Promise.all([page.waitForEvent("download"), link("Download all").click()]);
    assert.equal(download.suggestedFilename(), "Trip.zip");
    assert.deepEqual(await links.extract(readFileSync(await download.path())), extracted(files));
  });

  await t.test("has breadcrumbs up to the shared folder", async () => {
    await follow("week 2");
    await follow("Monday");
    assert.equal(await heading(), "Monday");
    assert.deepEqual(await page.getByRole("navigation").getByRole("link").allTextContents(), ["Trip", "week 2"]);
    await follow("Trip");
    assert.equal(page.url(), url);
    assert.equal(await page.getByRole("navigation").count(), 0);
  });

  await t.test("keeps hostile names as text, has no script, and runs in a sandbox", async () => {
    await links.fill(HOSTILE, { [`${HOSTILE}/${HOSTILE}.jpg`]: picture, [`${HOSTILE}/${HOSTILE}.<i>`]: "odd", [`${HOSTILE}/javascript:alert(1)`]: "odd" });
    await page.goto((await links.share(HOSTILE)).url);
    const [response] = await Promise.all([page.waitForResponse(/\/$/), follow(HOSTILE)]);
    assert.deepEqual([await page.title(), await heading(), await page.getByRole("navigation").textContent()], [HOSTILE, HOSTILE, HOSTILE]);
    assert.deepEqual(await page.locator(".name").allTextContents(), [`${HOSTILE}.jpg`, `${HOSTILE}.<i>`, "javascript:alert(1)"]);
    assert.deepEqual(await thumbnailWidths(), [400]);
    assert.equal(await page.locator("script, [onerror]").count(), 0);
    for (const target of await page.locator(".files a").evaluateAll((anchors) => anchors.map(({ href }) => href))) {
      assert.equal(await (await fetch(target)).text(), "odd");
    }
    assert.match(response.headers()["content-security-policy"], /^default-src 'none';.*; sandbox allow-downloads$/);
    assert.equal(response.headers()["referrer-policy"], "no-referrer");
    assert.equal(await page.evaluate(() => window.origin), "null");
  });

  await t.test("offers only the one size of a link that is limited to it", async () => {
    await page.goto((await links.share("Trip", { width: 120 })).url);
    assert.deepEqual(await thumbnailWidths(), [120, 120]);
    assert.equal(await link("Download").count(), 0);
    assert.equal(await link("notes 2.txt").count(), 0);
    await follow("IMG 9.jpg");
    assert.deepEqual(await thumbnailWidths(), [120]);
  });

  await t.test("continues on a second page", async () => {
    await forEachNumber(ENTRIES_PER_PAGE + 1, (number) => links.fill("weeks", { [`Week ${number}`]: "" }));
    await page.goto((await links.share("weeks")).url);
    assert.deepEqual(await namesIn("files"), Array.from({ length: ENTRIES_PER_PAGE + 1 }, (_, number) => `Week ${number}`));

    // Long keys make a folder too large for one page.
    const many = `${"long/".repeat(120)}many`;
    await forEachNumber(ENTRIES_PER_PAGE + 1, (number) => links.fill(many, { [`a&b #${1000 + number}`]: "" }));
    await page.goto((await links.share(many)).url);
    assert.equal((await namesIn("files")).length, ENTRIES_PER_PAGE);
    await follow("More");
    assert.deepEqual(await namesIn("files"), [`a&b #${1000 + ENTRIES_PER_PAGE}`]);
    await follow("First page");
    assert.equal((await namesIn("files"))[0], "a&b #1000");
  });

  await t.test("takes its thumbnails from the bucket's image_sizes", async () => {
    await links.node.cli.run("bucket", "set", "b", await links.node.cli.file(`image_sizes = [256]\n${RULES}`));
    await page.goto(url);
    assert.deepEqual(await thumbnailWidths(), [256, 256]);
  });
});
