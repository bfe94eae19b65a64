// `useUploads`.

import assert from "node:assert/strict";

import { until } from "../../harness/wait.mjs";

/** Several chunks, so it takes more than one request. */
export const FILM_BYTES = 8 << 20;
/** The film takes minutes, so it is unfinished whenever a scenario looks. */
export const SLOW_BITS_PER_SECOND = 3e5;

/** Lifts the link's limit, and waits until the requests under way have ended. */
export async function drain(link) {
  link.up.bitsPerSecond = Infinity;
  let [bytes, quietPolls] = [-1, 0];
  await until("the link is quiet", () => {
    quietPolls = bytes === link.up.bytes ? quietPolls + 1 : 0;
    bytes = link.up.bytes;
    return quietPolls === 5;
  });
}

export const scenarios = {
  async "upload-controls"({ page, load, link, admin, ann }) {
    await load("hooks-page.mjs");
    const startFilm = async (name) => {
      link.up.bitsPerSecond = SLOW_BITS_PER_SECOND;
      await page.evaluate(([name, bytes]) => {
        probe(() => useUploads(store), name);
        now.upload(ann.folder + name, new File([new Uint8Array(bytes).fill(name.length)], name));
      }, [name, FILM_BYTES]);
      await page.waitForFunction((name) => now.uploads.at(-1)?.file.name === name && now.uploads.at(-1).loaded > 0, name);
    };
    const states = () => page.evaluate(() => now.uploads.map(({ state }) => state));

    await startFilm("paused.webm");
    await page.evaluate(() => now.uploads[0].pause());
    await drain(link);
    assert.deepEqual(await states(), ["paused"]);
    assert.equal(await admin.head(`${ann.folder}paused.webm`), null);
    await page.evaluate(() => {
      now.clear();
      now.uploads[0].resume();
      show(null);
    });
    await until("the upload ends without a component", () => admin.head(`${ann.folder}paused.webm`));

    await startFilm("cancelled.webm");
    await page.evaluate(() => now.uploads[1].cancel());
    await drain(link);
    await page.waitForFunction(() => now.uploads[0].state === "done");
    assert.deepEqual(await states(), ["done", "cancelled"]);
    assert.equal(await admin.head(`${ann.folder}cancelled.webm`), null);
    await page.evaluate(() => {
      const { retry, cancel } = now.uploads[1];
      for (const command of [retry, cancel, retry, retry]) command();
    });
    await page.waitForFunction(() => now.uploads[1].state === "done");
    assert.deepEqual(await page.evaluate(() => [now.uploads[1].loaded, now.uploads[1].info.size]), [FILM_BYTES, FILM_BYTES]);
    await page.evaluate(() => now.clear());
    await page.waitForFunction(() => now.uploads.length === 0);
  },

  async "upload-errors"({ page, load, admin, ann }) {
    await admin.put(`${ann.folder}taken`, "old");
    await load("hooks-page.mjs");
    await page.evaluate(() => {
      probe(() => useUploads(store));
      now.upload(`${ann.folder}taken`, "new", { ifNoneMatch: "*" });
      now.upload(`${bob.folder}a`, "");
      now.upload(`${ann.folder}nothing`, undefined);
      now.upload(`${ann.folder}aborted`, "", { signal: AbortSignal.abort() });
    });
    await page.waitForFunction(() => now.uploads.length === 4 && now.uploads.every(({ state }) => state !== "uploading"));
    const results = () => page.evaluate(() => now.uploads.map(({ state, error }) => error?.code ?? state));
    assert.deepEqual(await results(), ["condition-failed", "forbidden", "invalid", "cancelled"]);
    await admin.delete(`${ann.folder}taken`);
    await page.evaluate(() => now.uploads[0].retry());
    await page.waitForFunction(() => now.uploads[0].state === "done");
    assert.equal((await results())[0], "done");
    assert.equal(await (await admin.get(`${ann.folder}taken`)).text(), "new");
  },
};

export const variants = {
  async "many-uploads"({ page, load, note }) {
    await load("hooks-page.mjs");
    await page.evaluate(() => probe(() => useUploads(store)));
    const { renders, events, intervals } = await page.evaluate(async () => {
      let [events, intervals] = [0, 0];
      const timer = setTimeout;
      globalThis.setTimeout = (action, ms, ...rest) => timer(() => {
        intervals += Number(ms === 100);
        action(...rest);
      }, ms);
      commits.length = 0;
      const onProgress = () => events++;
      await Promise.all(Array.from({ length: 200 }, (_, at) => now.upload(`${ann.folder}${at}`, new Blob([new Uint8Array(20_000)]), { onProgress })));
      return { renders: commits.length, events, intervals };
    });
    note(`${renders} renders for ${events} progress events in ${intervals} intervals`);
    assert(renders <= 3 + intervals, "progress renders only when its timer of 100 ms fires");
    assert.equal(await page.evaluate(() => commits[0].uploads.length), 200, "one render adds them all");
    await page.waitForFunction(() => now.uploads.every(({ state, loaded }) => state === "done" && loaded === 20_000));
    assert.equal(await page.evaluate(() => new Set(now.uploads.map(({ id }) => id)).size), 200);
  },
};
