// Progress. For gets, the link carries less than a chunk until progress has come.

import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";

import { until } from "../../harness/wait.mjs";

const SLOW_BITS_PER_SECOND = 750_000;
const OBJECTS = { large: randomBytes(3_000_000), small: randomBytes(900_000), tiny: randomBytes(10), empty: randomBytes(0) };

/** Starts a download. `how` is `get`, or the target of `saveTo`: `stream` or `file`. */
function begin({ key, how, range }) {
  const events = [];
  const options = { range, onProgress: (progress) => events.push(progress) };
  const read = async () => {
    if (how === "get") return (await store.get(key, options)).arrayBuffer();
    if (how === "stream") {
      const { readable, writable } = new TransformStream();
      return (await Promise.all([new Response(readable).arrayBuffer(), store.saveTo(key, writable, options)]))[0];
    }
    const file = await (await navigator.storage.getDirectory()).getFileHandle(key, { create: true });
    await store.saveTo(key, file, options);
    return (await file.getFile()).arrayBuffer();
  };
  globalThis.events = events;
  globalThis.result = read().then(async (bytes) => ({ events: [...events], hash: [...new Uint8Array(await crypto.subtle.digest("SHA-256", bytes))] }));
}

async function assertEnd(page, { key, range }) {
  const wanted = OBJECTS[key].subarray(range?.start, range?.end);
  const { events, hash } = await page.evaluate(() => result);
  assert.deepEqual(hash, [...createHash("sha256").update(wanted).digest()]);
  assert.deepEqual(events.at(-1), { loaded: wanted.length, total: wanted.length });
  assert(events.every(({ loaded, total }, at) => total === wanted.length && loaded >= (events[at - 1]?.loaded ?? 0)), JSON.stringify(events));
  assert.equal(events.filter(({ loaded, total }) => loaded === total).length, 1);
}

export const scenarios = {
  /** Uploads use XMLHttpRequest for their progress. */
  async "quiet-upload"({ open }) {
    const [page, logged] = [await open(), []];
    page.on("console", (message) => logged.push(message.text()));
    assert.equal(await page.evaluate(async () => (await store.put("a", new Uint8Array(100_000))).size), 100_000);
    assert.deepEqual(logged, []);
  },

  async progress({ open, links: [link], direct, note }) {
    await Promise.all(Object.entries(OBJECTS).map(([key, bytes]) => direct.put(key, bytes)));
    const page = await open({ through: [link] });
    for (const download of [{ key: "tiny", how: "get" }, { key: "empty", how: "stream" }]) {
      await page.evaluate(begin, download);
      await assertEnd(page, download);
    }
    for (const download of [
      { key: "large", how: "get" },
      { key: "large", how: "get", range: { start: 1_000_000, end: 2_200_000 } },
      { key: "large", how: "stream" },
      { key: "large", how: "file" },
      { key: "small", how: "get" },
      { key: "small", how: "file", range: { start: 1_000, end: 500_000 } },
    ]) {
      link.down.bitsPerSecond = SLOW_BITS_PER_SECOND;
      const [before, started] = [link.down.bytes, performance.now()];
      await page.evaluate(begin, download);
      await until("progress is reported", async () => {
        // Less than any chunk.
        if (link.down.bytes - before > 300_000) link.down.bitsPerSecond = 0;
        return page.evaluate(() => events.some(({ loaded, total }) => loaded > 0 && loaded < total));
      });
      note(`${JSON.stringify(download)}: progress within ${Math.round(performance.now() - started)} ms`);
      link.down.bitsPerSecond = 1e9;
      await assertEnd(page, download);
    }
  },
};
