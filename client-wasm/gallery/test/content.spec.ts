/** Uploading folders, and the previews of PDFs, text and sound. */

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, test } from "node:test";

import type { Locator, Page } from "playwright-core";

import { button, card, go, openPdf, screenshot, shows, told } from "./browser.ts";
import { DriveFixture } from "./drive-fixture.ts";
import { BOX_COLOUR, pdfOf } from "./pdfs.ts";

/** Writes files whose content is their own path. A path that ends with a slash is an empty folder. */
function writeTree(root: string, paths: readonly string[]): void {
  for (const path of paths) {
    const isFolder = path.endsWith("/");
    mkdirSync(isFolder ? join(root, path) : dirname(join(root, path)), { recursive: true });
    if (!isFolder) writeFileSync(join(root, path), path);
  }
}

/** Drags files and folders from the disk onto the page, as a file manager does. */
async function drop(page: Page, files: string[], whileDragging?: () => Promise<void>): Promise<void> {
  const input = await page.context().newCDPSession(page);
  const drag = { x: 600, y: 400, data: { items: [], files, dragOperationsMask: 1 } };
  await input.send("Input.dispatchDragEvent", { type: "dragEnter", ...drag });
  await input.send("Input.dispatchDragEvent", { type: "dragOver", ...drag });
  await whileDragging?.();
  await input.send("Input.dispatchDragEvent", { type: "drop", ...drag });
}

function centreColour(canvas: Locator): Promise<number[]> {
  return canvas.evaluate((element: HTMLCanvasElement) => [...element.getContext("2d")?.getImageData(element.width / 2, element.height / 2, 1, 1).data ?? []]);
}

/** One second of 8-bit silence. */
function silence(): Buffer {
  const rate = 8_000;
  const wave = Buffer.alloc(44 + rate, 128);
  wave.write("RIFF....WAVEfmt \x10\0\0\0\x01\0\x01\0........\x01\0\x08\0data", "latin1");
  wave.writeUInt32LE(36 + rate, 4);
  for (const offset of [24, 28, 40]) wave.writeUInt32LE(rate, offset);
  return wave;
}

describe("the drive's content", { timeout: 400_000 }, () => {
  const drive = new DriveFixture();

  test("a dropped folder arrives whole: nested, with over 100 entries, and with its empty folders", async () => {
    const many = Array.from({ length: 230 }, (_, number) => `Course/Week 2/note ${number}.txt`);
    const paths = [...many, "Course/Week 10/Deep/Deeper/ü #1.txt", "Course/intro.txt", "loose.txt"];
    writeTree(drive.folder, [...paths, "Course/Empty/"]);
    const { page, account } = await drive.signIn("dropper");
    await drop(page, ["Course", "loose.txt"].map((name) => join(drive.folder, name)), async () => {
      await page.getByText("Drop to upload to “My files”").waitFor();
      await screenshot(page, "drop");
    });
    await page.getByText("Drop to upload").waitFor({ state: "detached" });
    await shows(page, ["Course", "loose.txt"]);
    await page.getByLabel("Uploads").waitFor({ state: "detached" });
    assert.deepEqual(await account.read(...paths), paths);
    await go(page, "Course");
    await shows(page, ["Empty", "Week 2", "Week 10", "intro.txt"]);
    await go(page, "Week 2");
    await shows(page, many.map((path) => path.replace(/.*\//, "")));
  });

  test("a drop on Uppy belongs to Uppy, and leaves no hint over the page", async () => {
    writeTree(drive.folder, ["reviewed.txt"]);
    const { page } = await drive.signIn("reviewer");
    await button(page, "Review and add with Uppy").click();
    await page.getByText("Drop files here").click({ trial: true });
    await drop(page, [join(drive.folder, "reviewed.txt")]);
    await button(page, "Upload 1 file").click();
    await button(page, "Done").click();
    await page.locator(".uppy-Root").waitFor({ state: "detached" });
    await shows(page, ["reviewed.txt"]);
    assert.equal(await page.getByText("Drop to upload").count(), 0);
  });

  test("a picked folder keeps its tree, and replaces nothing in a folder of its name", async () => {
    writeTree(drive.folder, ["Notes v1.2/a.txt", "Notes v1.2/Sub/b.txt"]);
    const { page, account } = await drive.signIn("picker", { files: { "Notes v1.2/a.txt": "mine" } });
    await page.setInputFiles("#pick-folder", join(drive.folder, "Notes v1.2"));
    await go(page, "Notes v1.2 (2)");
    await shows(page, ["Sub", "a.txt"]);
    await go(page, "Sub");
    await shows(page, ["b.txt"]);
    const stored = await account.read("Notes v1.2/a.txt", "Notes v1.2 (2)/a.txt", "Notes v1.2 (2)/Sub/b.txt");
    assert.deepEqual(stored, ["mine", "Notes v1.2/a.txt", "Notes v1.2/Sub/b.txt"]);
  });

  test("“Cancel all” ends a folder's uploads", async () => {
    const paths = Array.from({ length: 60 }, (_, number) => `Mistake/${number}.txt`);
    writeTree(drive.folder, paths);
    const { page, account } = await drive.signIn("regretful");
    // Holds back the requests that carry files, so that all uploads are still running.
    await page.route(/\/holdfast\.v1\./, (route) => (route.request().postDataBuffer()?.includes(".txt") ? undefined : route.continue()));
    await page.setInputFiles("#pick-folder", join(drive.folder, "Mistake"));
    await page.getByText("Uploading 60").waitFor();
    await screenshot(page, "uploads");
    await button(page, "Cancel all").click();
    await page.getByLabel("Uploads").waitFor({ state: "detached" });
    assert.deepEqual(await account.read(...paths), paths.map(() => null));
  });

  test("too many files at once are refused before any is uploaded", async () => {
    const { page } = await drive.signIn("hoarder");
    await page.evaluate(() => {
      const dataTransfer = new DataTransfer();
      for (let number = 0; number <= 10_000; number++) dataTransfer.items.add(new File([], `${number}.txt`));
      const picker = document.querySelector("#pick") as HTMLInputElement;
      picker.files = dataTransfer.files;
      picker.dispatchEvent(new Event("change", { bubbles: true }));
    });
    await told(page, "Nothing was uploaded: add at most 10,000 files and folders at once.");
    assert.equal(await page.locator(".uploads, #files li").count(), 0);
  });

  test("a PDF is drawn on canvases by a library that loads on demand, and its script does not run", async () => {
    const { page } = await drive.signIn("reader", { files: { "report.pdf": pdfOf({ pages: 40, script: "app.alert(1)" }) } });
    const libraryFiles = () => page.evaluate(() => performance.getEntriesByType("resource").map(({ name }) => name).filter((name) => name.includes("pdfjs")));
    const alerts: string[] = [];
    page.on("dialog", (dialog) => {
      alerts.push(dialog.message());
      void dialog.dismiss();
    });
    assert.deepEqual(await libraryFiles(), []);

    await openPdf(page, "report.pdf");
    const canvasOf = (number: number) => page.getByLabel(`Page ${number}`, { exact: true }).locator("canvas");
    assert.deepEqual(await centreColour(canvasOf(1)), BOX_COLOUR);
    await page.getByText("40 pages").waitFor();
    await screenshot(page, "pdf");
    await button(page, "Zoom in").click();
    await page.locator('.page canvas[width="1200"]').first().waitFor();
    await page.getByLabel("Page 40").scrollIntoViewIfNeeded();
    assert.deepEqual(await centreColour(canvasOf(40)), BOX_COLOUR);
    await canvasOf(1).waitFor({ state: "detached" });

    assert.equal(await page.locator("iframe, object, embed, [src^='blob:'], [href^='blob:']").count(), 0);
    assert.notDeepEqual(await libraryFiles(), []);
    assert.deepEqual((await libraryFiles()).filter((name) => /sandbox|viewer/.test(name)), []);
    assert.deepEqual(alerts, []);
    const [worker] = page.workers();
    assert(worker, "the PDF is parsed in a worker");
    await Promise.all([worker.waitForEvent("close"), button(page, "Close").click()]);
  });

  test("a damaged or encrypted PDF gets a message that says which", async () => {
    const files = {
      "cut.pdf": pdfOf({ pages: 2 }).subarray(0, 90),
      "empty.pdf": "",
      "locked.pdf": pdfOf({ pages: 1, isEncrypted: true }),
      "page.pdf": "<script>document.title = 'run'</script>",
    };
    const { page } = await drive.signIn("unlucky", { files });
    await card(page, "cut.pdf").click();
    for (const name of Object.keys(files)) {
      const message = await page.getByRole("dialog", { name }).getByRole("status").innerText();
      assert.match(message, name === "locked.pdf" ? /protected by a password/ : /damaged, or is not a PDF/, name);
      if (name === "locked.pdf") await screenshot(page, "pdf-locked");
      await button(page, "Next").click();
    }
  });

  test("markup is shown as text, a long text is cut, and a sound plays", async () => {
    const markup = "<h1>Hello</h1><img src=x onerror=\"document.title = 'run'\">";
    const files = { "a.html": markup, "b.txt": "line\n".repeat(100_000), "c.wav": silence(), "d.wav": "no sound", "e.zip": "PK" };
    const { page } = await drive.signIn("browser", { files });
    await card(page, "a.html").click();
    assert.equal(await page.locator("pre").textContent(), markup);
    await screenshot(page, "text");
    await button(page, "Next").click();
    await page.getByText("Only the first 256 KiB are shown.").waitFor();
    assert.equal((await page.locator("pre").textContent())?.length, 256 << 10);
    await button(page, "Next").click();
    await page.waitForFunction(() => document.querySelector("audio")?.duration === 1);
    await button(page, "Next").click();
    await page.getByText("This browser cannot play this file.").waitFor();
    await button(page, "Next").click();
    await page.getByText("There is no preview of this file.").waitFor();
    assert.equal(await page.title(), "Holdfast Drive");
  });
});
