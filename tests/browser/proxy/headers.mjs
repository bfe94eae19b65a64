// Object headers as a cross-origin page's own `fetch` sees them.

import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";

import { deploy } from "./deployment.mjs";

export const scenarios = {
  async "exposed-metadata"(test) {
    const page = await (await deploy(test)).openApp();
    const { version, headers } = await putAndFetch(page, Buffer.from("text"), { metadata: { album: "cats" } });
    assert.equal(headers["x-holdfast-meta-album"], "cats");
    assert.equal(headers.etag, `"${version}"`);
  },
};

export const variants = {
  async "content-encoding"(test) {
    const page = await (await deploy(test)).openApp();
    const json = JSON.stringify({ greeting: "grüß dich" });
    const { text } = await putAndFetch(page, gzipSync(json), {
      contentType: "application/json",
      contentEncoding: "gzip",
    });
    assert.equal(text, json);
  },
};

function putAndFetch(page, bytes, putOptions) {
  const inPage = async ([body, options]) => {
    const { version } = await globalThis.store.put("key", Uint8Array.from(body), options);
    const response = await fetch(await globalThis.store.url("key"));
    return { version, headers: Object.fromEntries(response.headers), text: await response.text() };
  };
  return page.evaluate(inPage, [[...bytes], putOptions]);
}
