import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { recordMedia } from "./media.mjs";
import { consoleUrl, scratch, startNode, until } from "./nodes.mjs";

const MARKUP = '<img src=x onerror="ran=1"> ü #1 100%?&+';
const SCRIPT = '<script>localStorage.setItem("ran", "1")</script>';

test("files on an open node that is reachable only under /storage/", async (t) => {
  const node = await startNode(t);
  const url = await consoleUrl(t, node.url, "/storage/");
  const store = new Store({ endpoints: node.url, bucket: "media" });
  const tab = await openTab(t);
  const { page } = tab;
  // Not page.route, which would pause every request of the suite.
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("Network.enable", { maxPostDataSize: 1 });
  await devtools.send("Network.setBlockedURLs", { urls: [`${node.url}/*`] });
  const keys = async (prefix = "") => (await store.listPage(prefix)).objects.map(({ key }) => key);
  const folder = join(scratch, "trip");
  const large = join(folder, "raw/large.bin");
  mkdirSync(join(folder, "raw"), { recursive: true });
  writeFileSync(large, randomBytes(8 << 20));
  writeFileSync(join(folder, "plan.txt"), "plan");
  /** Holds back all chunks but the first few, until the returned function is called. */
  const holdChunks = async () => {
    let allowed = 4;
    await page.route(`${url}holdfast.v1.Chunks/Write`, async (route) => {
      await until(() => allowed-- > 0);
      await route.continue().catch(() => undefined);
    });
    return () => {
      allowed = Infinity;
    };
  };

  await tab.step("a new bucket shows another client's writes", async () => {
    await page.goto(url);
    await tab.sees("No buckets yet");
    await assert.rejects(page.evaluate((direct) => fetch(direct, { mode: "no-cors" }).then(() => "reached"), `${node.url}/readyz`));
    await tab.review("buckets-empty");
    await tab.click("New bucket");
    await tab.field("Name").fill("Not Valid");
    await tab.click("Create bucket");
    await page.getByRole("alert").waitFor();
    await tab.field("Name").fill("media");
    await tab.confirm("Create bucket");
    await tab.sees("This folder is empty");
    await tab.review("folder-empty");
    const names = [
      "avatars/ann.png",
      "backups/db.sql",
      "invoices/1.pdf",
      "invoices/2.pdf",
      "brochure.pdf",
      "customers.csv",
      "manifest.json",
      "notes.txt",
      "podcast.mp3",
      "site.zip",
    ];
    await store.putMany(names.map((key) => ({ key, body: `${key}\n`.repeat(9_000) })));
    await tab.sees("3 folders, 6 files");
  });

  await tab.step("pictures, video and text have previews; a download is intact", async () => {
    const { png, webm } = await page.evaluate(recordMedia);
    const picture = Buffer.from(png, "base64");
    await tab.field("Files to upload").setInputFiles([
      { name: "sunset.png", mimeType: "image/png", buffer: picture },
      { name: "clip.webm", mimeType: "video/webm", buffer: Buffer.from(webm) },
    ]);
    await tab.click("Dismiss");
    await tab.file("clip.webm").click();
    await until(() => page.evaluate(() => document.querySelector("video")?.videoWidth === 600));
    await tab.file("notes.txt").click();
    assert.equal((await tab.field("Preview").inputValue()).length, 64 << 10);
    await tab.file("sunset.png").click();
    await page.getByAltText("sunset.png").evaluate((/** @type {HTMLImageElement} */ image) => image.decode());
    await tab.review("files");
    const [download] = await Promise.all([page.waitForEvent("download"), tab.click("Download")]);
    assert.equal(download.suggestedFilename(), "sunset.png");
    assert(picture.equals(readFileSync(await download.path())));
  });

  await tab.step("a link is permanent, and said to be irrevocable", async () => {
    await tab.click("Share");
    assert.equal(await tab.field("Permanent link").inputValue(), `${url}o/media/sunset.png`);
    await tab.sees("a link cannot expire or be revoked");
    await tab.review("share-open");
    await tab.confirm("Done");
  });

  await tab.step("metadata can be edited", async () => {
    await tab.click("Edit metadata");
    await tab.click("Add field");
    await tab.field("Name").fill("author");
    await tab.field("Value").fill("<b>Ann</b>");
    await tab.review("metadata");
    await tab.confirm("Save");
    await tab.sees("<b>Ann</b>");
    assert.deepEqual((await store.head("sunset.png"))?.metadata, { author: "<b>Ann</b>" });
    await tab.click("Close details");
  });

  await tab.step("the keyboard opens, renames, selects and deletes", async () => {
    await page.locator("[role=grid]:focus").waitFor();
    await tab.press("Home", "ArrowDown", "ArrowDown", "F2");
    await tab.field("New path").fill("bills");
    await tab.confirm("Rename");
    await tab.file("bills").waitFor();
    await tab.file("invoices").waitFor({ state: "detached" });
    await tab.press("Enter");
    await tab.sees("0 folders, 2 files");
    await tab.press("F2");
    await tab.field("New path").fill("bills/2.pdf");
    await tab.press("Enter");
    await tab.sees("already exists");
    await tab.review("rename");
    await tab.field("New path").fill("bills/3.pdf");
    await tab.confirm("Rename");
    assert.deepEqual(await keys("bills/"), ["bills/2.pdf", "bills/3.pdf"]);
    await page.goBack();
    await tab.sees("3 folders, 8 files");
    await tab.press("ArrowDown", "ArrowDown", "Space", "Shift+ArrowDown", "Delete");
    await tab.sees("Delete 2 items?");
    await tab.review("delete");
    await tab.press("Escape");
    assert.equal((await keys("b")).length, 4);
    await tab.press("Delete", "Tab", "Enter");
    await page.getByRole("dialog").waitFor({ state: "detached" });
    assert.deepEqual(await keys("b"), ["backups/db.sql"]);
  });

  await tab.step("a delete keeps a file that was replaced while its dialog was open", async () => {
    for (const name of ["gone", "replaced", "same"]) await store.put(`race/${name}.txt`, "old");
    await tab.file("race").dblclick();
    await tab.sees("0 folders, 3 files");
    await tab.press("Control+a", "Delete");
    await tab.sees("Delete 3 items?");
    await store.delete("race/gone.txt");
    await store.put("race/replaced.txt", "new");
    await page.getByRole("dialog").getByRole("button", { name: "Delete", exact: true }).click();
    await tab.sees('"race/replaced.txt" has changed and was not deleted');
    assert.deepEqual(await keys("race/"), ["race/replaced.txt"]);
    await tab.press("Escape");
    await store.delete("race/replaced.txt");
    await page.goBack();
  });

  await tab.step("a folder upload pauses and resumes, and asks before replacing", async () => {
    await store.put("trip/plan.txt", "old");
    const release = await holdChunks();
    await tab.field("Folder to upload").setInputFiles(folder);
    await tab.sees("already exists");
    await tab.sees(/MiB of 8 MiB/);
    await tab.click("Pause all");
    await tab.sees("Paused at");
    release();
    await tab.review("uploads");
    assert.equal(await (await store.get("trip/plan.txt")).text(), "old");
    await tab.click("Replace");
    await tab.sees("1 of 2 files uploaded");
    assert.deepEqual(await keys("trip/"), ["trip/plan.txt"]);
    await tab.click("Resume all");
    await tab.click("Dismiss");
    assert.equal(await (await store.get("trip/plan.txt")).text(), "plan");
    assert(readFileSync(large).equals(Buffer.from(await (await store.get("trip/raw/large.bin")).arrayBuffer())));
  });

  await tab.step("an upload resumes after a reload", async () => {
    const release = await holdChunks();
    await Promise.all([page.waitForResponse("**/*Chunks/Write"), tab.field("Files to upload").setInputFiles(large)]);
    await tab.sees(/MiB of 8 MiB/);
    await page.reload();
    release();
    await tab.sees("large.bin was interrupted");
    await tab.review("interrupted");
    await tab.field("File to resume").setInputFiles(large);
    await tab.file("large.bin").waitFor();
    await tab.click("Dismiss");
  });

  await tab.step("a dropped folder keeps its structure", async () => {
    writeFileSync(large, "small");
    await tab.click("New folder");
    await tab.field("Name").fill("new");
    await tab.confirm("Open folder");
    await tab.sees("This folder is empty");
    for (const type of /** @type {const} */ (["dragEnter", "dragOver", "drop"])) {
      await devtools.send("Input.dispatchDragEvent", {
        type,
        x: 600,
        y: 400,
        data: { items: [], files: [folder], dragOperationsMask: 1 },
      });
    }
    await tab.sees("2 of 2 files uploaded");
    assert.deepEqual(await keys("new/"), ["new/trip/plan.txt", "new/trip/raw/large.bin"]);
    await tab.click("Dismiss");
  });

  await tab.step("names stay text, and no preview runs script", async () => {
    await store.put(`new/${MARKUP}/${MARKUP}.html`, SCRIPT);
    await store.put(
      `new/${MARKUP}/a.svg`,
      `<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9">${SCRIPT}</svg>`,
    );
    await tab.file(MARKUP).click();
    await tab.file(`${MARKUP}.html`).click();
    assert.equal(await tab.field("Preview").inputValue(), SCRIPT);
    await tab.review("text");
    await tab.file("a.svg").click();
    const source = (await page.getByAltText("a.svg").getAttribute("src")) ?? "";
    assert(source.startsWith(`${url}o/media/`));
    const other = await page.context().newPage();
    await other.goto(source);
    assert.equal(await other.evaluate("origin"), "null");
    await other.close();
    assert.equal(await page.locator("iframe, object, embed, img[src=x]").count(), 0);
    assert.equal(await page.evaluate("window.ran ?? localStorage.ran"), undefined);
  });

  await tab.step("the theme is remembered, charts work through the proxy, and an outage is shown", async () => {
    await tab.click("Switch theme");
    await page.reload();
    await tab.click("Cluster", "link");
    assert.equal(await page.evaluate("getComputedStyle(document.documentElement).colorScheme"), "dark");
    await tab.sees(/Total [\d.]+\/s/);
    await page.goBack();
    await tab.sees(/^Live$/);
    await node.kill();
    await tab.sees("Reconnecting");
    await tab.click("Keys", "link");
    await tab.sees("No node could be reached");
  });
});
