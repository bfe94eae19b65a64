// The image loaders of docs/react.md, in the Next.js application of app/.

import assert from "node:assert/strict";
import { mkdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";

import { withPage } from "./browser.mjs";
import { REPOSITORY } from "./project.mjs";

/** @import { Project } from "./project.mjs" */

/**
 * Writes each code block that begins with its file name.
 * @param {Project} project @param {string} endpoint
 */
export function addImageExamples(project, endpoint) {
  const blocks = [...readFileSync(join(REPOSITORY, "docs/react.md"), "utf8").matchAll(/^```\w+\n\/\/ (\S+)\n(.*?)^```$/gms)];
  assert.equal(blocks.length, 4, "docs/react.md has other files than expected");
  for (const [, name = "", code = ""] of blocks) {
    mkdirSync(dirname(project.path(name)), { recursive: true });
    project.write(name, code.replace("http://127.0.0.1:7070", endpoint));
  }
}

/** @param {string} origin @param {string} endpoint */
export async function checkImages(origin, endpoint) {
  const sharp = createRequire(join(REPOSITORY, "client-wasm/js/package.json"))("sharp");
  const body = await sharp({ create: { width: 1600, height: 1200, channels: 3, background: "teal" } }).jpeg().toBuffer();
  assert((await fetch(`${endpoint}/o/site/cats/tom.jpg`, { method: "PUT", body })).ok);
  await withPage(async (page) => {
    for (const [path, size] of Object.entries({ public: [640, 480], private: [256, 256] })) {
      const [response] = await Promise.all([page.waitForResponse(/\/o\/site\/cats\/tom\.jpg\?/), page.goto(`${origin}/${path}`)]);
      const { format, width, height } = await sharp(await response.body()).metadata();
      assert.deepEqual([format, width, height], ["webp", ...size], response.url());
      console.log(`  <Image> with the ${path} loader: ${width} x ${height}`);
    }
  });
}
