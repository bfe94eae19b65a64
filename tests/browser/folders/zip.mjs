// Archives, read back by another library.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { createRequire } from "node:module";
import { buffer } from "node:stream/consumers";

import { zip, zipEntries } from "../../../client-wasm/js/dist/folders.js";
import { InvalidError } from "../../../client-wasm/js/dist/inline.js";

const { unzipSync } = createRequire(new URL("../../../client-wasm/page/package.json", import.meta.url))("fflate");
const unpacked = async (stream) => unzipSync(await buffer(stream));

export const scenarios = {
  async "zip-contents"({ ann }) {
    const large = randomBytes(1_200_000);
    const bodies = { "a/": "", "a/empty/": "", "a/größe": "text", "a/large": large, "a/sub/x:y": "", "ab/sibling": "no" };
    await ann.putMany(Object.entries(bodies).map(([key, body]) => ({ key, body })));
    const reports = [];
    const files = await unpacked(zip(ann, "a/", { onProgress: (progress) => reports.push(progress) }));
    assert.deepEqual(Object.keys(files), ["empty/", "größe", "large", "sub/x_y"]);
    assert(large.equals(files.large));
    assert.deepEqual(reports.at(-1), { loaded: large.length + 4, files: 4 });
    assert.deepEqual(Object.keys(await unpacked(zip(ann, "a/", { only: ["a/sub/", await ann.head("a/sub/x:y")] }))), ["sub/x_y"]);
    assert.deepEqual(Object.keys(await unpacked(zip(ann, "none/"))), []);

    const end = new AbortController();
    await assert.rejects(buffer(zip(ann, "a/", { signal: end.signal, onProgress: ({ loaded }) => loaded > 4 && end.abort() })), { name: "AbortError" });
    await assert.rejects(buffer(zip(ann, "a/", { signal: end.signal })), { name: "AbortError" });
    const reader = zip(ann, "a/", { only: [await ann.head("a/large")] }).getReader();
    await reader.read();
    await reader.cancel();
  },

  async "zip-refusals"({ ann }) {
    const gone = await ann.put("a/gone", "x");
    await ann.delete(gone.key);
    await assert.rejects(buffer(zip(ann, "a/", { only: [gone] })), { code: "not-found", key: gone.key });
    await assert.rejects(async () => {
      const only = Array.from({ length: 65_536 }, (_, at) => ({ key: `${at}`, size: 1 }));
      for await (const _ of zipEntries(ann, "", { only }));
    }, /at most 65535/);
    for (const args of [["a"], [undefined], ["a/", null], ["b/", { only: [gone] }], ["a/", { only: "a/" }], ["a/", { level: 9 }]]) {
      assert.throws(() => zip(ann, ...args), InvalidError);
    }
  },
};
