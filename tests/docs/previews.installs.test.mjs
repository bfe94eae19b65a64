// Runs the recipe for posters and PDF pages in docs/webhooks.md. Needs ffmpeg and pdftoppm.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { join } from "node:path";
import { test } from "node:test";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { ROOT, snippets } from "./markdown.mjs";
import { openProject } from "./project.mjs";
import { installReceiver, startReceiver } from "./receiver.mjs";

const sharp = createRequire(join(ROOT, "client-wasm/js/package.json"))("sharp");
const blankPdf = (width, height) => `%PDF-1.4
1 0 obj <</Type /Catalog /Pages 2 0 R>> endobj
2 0 obj <</Type /Pages /Kids [3 0 R] /Count 1>> endobj
3 0 obj <</Type /Page /Parent 2 0 R /MediaBox [0 0 ${width} ${height}]>> endobj
trailer <</Root 1 0 R>>`;

test("previews follow their videos and PDFs", async (t) => {
  const project = await openProject(t, binary);
  const [source, commands] = snippets("docs/webhooks.md", "Video posters and PDF pages", ["js", "sh"]);
  const [register, run] = commands.trim().split("\n");
  installReceiver(project, { "previews.mjs": source });
  project.background("holdfast serve --hook-hosts 127.0.0.1");
  await project.shell(`holdfast cluster wait\n${register}`);
  await startReceiver(project, run);
  const store = new Store({ endpoints: project.localize("http://127.0.0.1:7070"), bucket: "demo" });
  const previewOf = (key) => store.head(`previews/${key}.jpg`);
  async function previewSize({ key, hash }) {
    await until(`${key} has its preview`, async () => (await previewOf(key))?.metadata.source === hash);
    const response = await store.get(`previews/${key}.jpg`);
    assert.equal(response.info.contentType, "image/jpeg");
    const { width, height } = await sharp(await response.arrayBuffer()).metadata();
    return [width, height];
  }

  for (const name of ["film.mp4", "film.webm"]) {
    await project.shell(`ffmpeg -v error -f lavfi -i testsrc=size=64x36:rate=4:duration=1 ${name}; holdfast put demo/users/${name} ${name}`);
    assert.deepEqual(await previewSize(await store.head(`users/${name}`)), [1280, 720]);
  }
  await store.put("users/a b.pdf", blankPdf(200, 100));
  assert.deepEqual(await previewSize(await store.put("users/a b.pdf", blankPdf(100, 200))), [640, 1280]);

  await Promise.all([store.delete("users/film.webm"), store.put("users/film.mp4", "damaged"), store.put("users/a b.pdf", "damaged")]);
  await until("deleted and damaged files have no preview", async () => (await store.listPage("previews/")).objects.length === 0);
});
