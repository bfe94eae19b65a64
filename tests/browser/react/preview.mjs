// `holdfast/preview`, and pictures that move.

import assert from "node:assert/strict";

import { publicLoader, signerLoader } from "../../../client-wasm/js/dist/next.js";
import { describe, previewOf } from "../../../client-wasm/js/dist/preview.js";
import { webm } from "../signer/webm.mjs";
import { photo, sharp } from "./deployment.mjs";

const [RED, GREY] = [[255, 0, 0, 255], [128, 128, 128, 255]];

export const scenarios = {
  async previews({ page, load, admin, ann }) {
    const jpeg = await photo("red", 400, 300);
    const files = [
      ["image/jpeg", jpeg.subarray(0, 40)],
      ["image/jpeg", jpeg, 400, 300, RED],
      ["image/jpeg", await sharp(jpeg).withMetadata({ orientation: 6 }).toBuffer(), 300, 400, RED],
      ["image/jpeg", await photo("red", 3000, 1), 3000, 1, RED],
      ["image/svg+xml", '<svg xmlns="http://www.w3.org/2000/svg" width="30" height="20"><rect width="30" height="20" fill="red"/></svg>', 30, 20, RED],
      ["video/webm", await webm(1), 320, 240, GREY],
      ["video/mp4", "no video"],
      ["text/plain", "text"],
    ];
    await load("hooks-page.mjs");
    // As on a busy machine, the video's first draw paints nothing.
    await page.evaluate(() => {
      const { prototype } = OffscreenCanvasRenderingContext2D;
      const { drawImage } = prototype;
      prototype.drawImage = function (source, ...rest) {
        if (source instanceof HTMLVideoElement) prototype.drawImage = drawImage;
        else drawImage.call(this, source, ...rest);
      };
    });
    await page.evaluate((files) => Promise.all(files.map(async ([type, base64], at) => {
      const file = new Blob([Uint8Array.from(atob(base64), (character) => character.charCodeAt(0))], { type });
      await store.put(ann.folder + at, file, { metadata: await globalThis.describe(file) });
    })), files.map(([type, body]) => [type, Buffer.from(body).toString("base64")]));
    const { objects } = await admin.listPage(ann.folder);
    for (const [at, [type, , width, height, colour]] of files.entries()) {
      const { placeholder, ...size } = previewOf(objects[at]);
      assert.deepEqual(colour ? size : { ...objects[at].metadata }, colour ? { width, height } : {}, type);
      if (!colour) continue;
      const { channels } = await sharp(Buffer.from(placeholder.split(",")[1], "base64")).stats();
      assert(channels.every(({ mean }, channel) => Math.abs(mean - colour[channel]) < 20), `${type}: ${channels.map(({ mean }) => mean)}`);
    }
    for (const bad of ["", "0", "-1", "1e3", "100000", "red; color: red", "A".repeat(21), "A".repeat(28), "B".repeat(2000)]) {
      assert.deepEqual(previewOf({ metadata: { width: bad, height: "1", thumbhash: bad } }), {}, bad);
    }
    assert.deepEqual(await describe(new Blob([jpeg], { type: "image/jpeg" })), {});
    await assert.rejects(describe("a.jpg"), /File or Blob/);
    assert.throws(() => previewOf("a.jpg"), /must be an object/);
  },

  async animations({ page, load, admin, ann, node }) {
    const cases = [["a.gif", true], ["a.webp", true], ["a.gif", false], ["a.jpg", true], ["a.heic", true]];
    await load("hooks-page.mjs");
    const signer = await admin.signer(ann.folder);
    for (const [at, [name, animated]] of cases.entries()) {
      const src = ann.folder + name;
      await page.evaluate(([src, animated]) => probe(() => usePicture(store, src, { width: 64, animated })), [src, animated]);
      const hooked = await (await page.waitForFunction(() => now.src)).jsonValue();
      const loaders = [signerLoader(signer, { animated }), publicLoader({ url: node.url, bucket: admin.bucket, animated })];
      for (const url of [hooked, ...loaders.map((loader) => loader({ src, width: 64 }))]) assert.equal(url.includes("width=64"), at >= 2, url);
    }
  },
};
