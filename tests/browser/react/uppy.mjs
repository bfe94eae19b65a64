// `holdfast/uppy`, mostly through the buttons of the real Dashboard.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { OBJECT_BYTES_MAX } from "../../harness/secured-node.mjs";
import { until } from "../../harness/wait.mjs";
import { photo } from "./deployment.mjs";
import { drain, FILM_BYTES, SLOW_BITS_PER_SECOND } from "./uploads.mjs";

/** Shows the manual's example, and gives a function that picks files and presses the upload button. */
async function openDashboard({ page, load, scope }) {
  await load("uppy-page.mjs");
  await page.evaluate(() => {
    globalThis.uppy = showUploader(store, ann.folder);
    globalThis.fileOf = (name) => uppy.getFiles().find((file) => file.name === name);
  });
  return async (files) => {
    await Promise.all(Object.entries(files).map(([name, bytes]) => writeFile(join(scope.folder, name), bytes)));
    await page.locator(".uppy-Dashboard-input").first().setInputFiles(Object.keys(files).map((name) => join(scope.folder, name)));
    await page.locator(".uppy-StatusBar-actionBtn--upload").click();
  };
}

const itemOf = (page, name) => page.locator(".uppy-Dashboard-Item", { hasText: name });

export const scenarios = {
  async "uppy-errors"(context) {
    const { page, admin, ann, screenshot } = context;
    await admin.put(`${ann.folder}taken.jpg`, "old");
    const upload = await openDashboard(context);
    const [taken, fine] = [await photo("tomato"), await photo("teal")];
    await upload({ "fine.jpg": fine, "taken.jpg": taken, "empty.txt": "", "huge.bin": Buffer.alloc(OBJECT_BYTES_MAX + 1) });
    await page.waitForFunction(() => uppy.getFiles().every(({ error, progress }) => error || progress.uploadComplete));
    await screenshot("uppy-errors");
    const errors = () => page.evaluate(() => uppy.getFiles().map(({ error }) => error ?? undefined));
    const messages = await errors();
    assert.deepEqual(messages.map(Boolean), [false, true, false, true]);
    assert.match(messages[1], /^"taken.jpg" already exists$/);
    assert.match(messages[3], new RegExp(`${OBJECT_BYTES_MAX}|40 MiB`));
    assert.equal(await (await admin.get(`${ann.folder}taken.jpg`)).text(), "old");
    await page.evaluate(() => uppy.resumeAll());
    assert.deepEqual(await errors(), messages);

    await admin.delete(`${ann.folder}taken.jpg`);
    await itemOf(page, "taken.jpg").getByRole("button", { name: "Retry upload" }).click();
    await until("the retry has stored it", async () => (await admin.head(`${ann.folder}taken.jpg`))?.size === taken.length);
    await page.waitForFunction(() => fileOf("taken.jpg").response?.body.contentType === "image/jpeg");
  },

  async "uppy-options"({ page, load, admin, ann }) {
    await admin.put(`${ann.folder}trip/day 1/renamed.txt`, "old");
    await load("uppy-page.mjs");
    const { unique, url, failed, codes } = await page.evaluate(async () => {
      const data = new Blob(["new"]);
      const photos = photoUploader(store, ann.folder);
      photos.addFile({ name: "image.jpg", data, meta: { caption: "Dünen" } });
      const [{ response }] = (await photos.upload()).successful;

      const codes = [];
      const uppy = new Uppy().use(Holdfast, { store, prefix: ann.folder, overwrite: true, uploadUrl: ({ key }) => store.signedUrl(key) });
      uppy.on("upload-error", (_file, { code }) => codes.push(code));
      uppy.setFileMeta(uppy.addFile({ name: "a.txt", data, meta: { relativePath: "/trip/day 1/a.txt" } }), { name: "renamed.txt" });
      uppy.addFile({ name: "remote.txt", data: { size: 3 }, isRemote: true });
      const first = await uppy.upload();
      uppy.clear();
      uppy.getPlugin("Holdfast").setOptions({ prefix: bob.folder });
      uppy.addFile({ name: "b.txt", data });
      await uppy.upload();
      return { unique: response.body, url: first.successful[0].uploadURL, failed: first.failed[0].error, codes };
    });
    assert.match(unique.key, /\/[\da-f-]{36}\.jpg$/);
    assert.deepEqual([unique.metadata, unique.contentType], [{ caption: "Dünen" }, "image/jpeg"]);
    assert.match(url, /trip\/day%201\/renamed\.txt/);
    assert.equal(await (await fetch(url)).text(), "new");
    assert.match(failed, /remote source/);
    assert.deepEqual(codes, [undefined, "forbidden"]);
  },
};

export const variants = {
  async "uppy-pause-and-cancel"(context) {
    const { page, link, admin, ann, screenshot } = context;
    const [upload, film] = [await openDashboard(context), randomBytes(FILM_BYTES)];
    link.up.bitsPerSecond = SLOW_BITS_PER_SECOND;
    await upload({ "film.webm": film, "other.webm": Buffer.alloc(FILM_BYTES) });
    await page.waitForFunction(() => uppy.getFiles().some(({ progress }) => progress.bytesUploaded > 0));
    await itemOf(page, "film.webm").getByRole("button", { name: "Pause upload" }).click();
    await itemOf(page, "other.webm").getByRole("button", { name: "Remove file" }).click();
    await drain(link);
    await screenshot("uppy-paused");
    assert.deepEqual((await admin.listPage(ann.folder)).objects, []);

    await page.locator(".uppy-StatusBar").getByRole("button", { name: "Resume" }).click();
    await page.locator(".uppy-StatusBar.is-complete").waitFor();
    const stored = await admin.get(`${ann.folder}film.webm`);
    assert.equal(stored.info.contentType, "video/webm");
    assert(film.equals(Buffer.from(await stored.arrayBuffer())));

    await page.getByRole("button", { name: "Done" }).click();
    link.up.bitsPerSecond = SLOW_BITS_PER_SECOND;
    await upload({ "third.webm": Buffer.alloc(FILM_BYTES, 3) });
    await page.waitForFunction(() => fileOf("third.webm").progress.bytesUploaded > 0);
    await page.locator(".uppy-StatusBar").getByRole("button", { name: "Cancel" }).click();
    await drain(link);
    assert.deepEqual((await admin.listPage(ann.folder)).objects.map(({ key }) => key), [`${ann.folder}film.webm`]);
  },
};
