// Listing, reading, restoring and purging single versions.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";

import { all, losingResponses, textOf } from "./deployment.mjs";

const MIB = 1 << 20;

export async function history({ store, folder }) {
  const key = `${folder}a +%#猫.txt`;
  const first = await store.put(key, "first", { metadata: { draft: "1" }, cacheControl: "no-cache" });
  const second = await store.put(key, "second");
  await store.put(`${key}.bak`, "another key");
  await store.put(`${folder}sub/b`, "b");
  await store.delete(key);

  const listed = await all(store.versions.list(key, { pageSize: 1 }));
  const [marker, newer, older] = listed;
  const state = { current: false, deleteMarker: false, retention: undefined, legalHold: false, lost: false };
  assert.deepEqual(listed.slice(1), [{ ...second, ...state, versionId: newer.versionId }, { ...first, ...state, versionId: older.versionId }]);
  assert.deepEqual([marker.key, marker.deleteMarker, marker.current, marker.size], [key, true, true, undefined]);
  assert(marker.modified >= second.modified);
  const pages = await all(store.versions.listAll(folder, { delimiter: "/" }).pages());
  assert.deepEqual(pages.flatMap(({ objects }) => objects.map((version) => version.key)), [key, key, key, `${key}.bak`]);
  assert.deepEqual(pages.flatMap(({ prefixes }) => prefixes), [`${folder}sub/`]);
  const { objects, versions, versionBytes } = await store.usage(folder);
  assert.deepEqual({ objects, versions, versionBytes }, { objects: 2, versions: 3, versionBytes: 11 });

  const old = await store.versions.get(key, older.versionId);
  assert.deepEqual([old.info, old.headers.get("cache-control"), await old.text()], [first, "no-cache", "first"]);
  assert.equal(await textOf(store.versions.get(key, newer.versionId, { range: { suffix: 3 } })), "ond");
  assert.equal((await store.versions.get(key, older.versionId, { ifNoneMatch: first.version })).status, 304);

  await assert.rejects(store.versions.restore(key, older.versionId, { ifMatch: second.version }), { code: "condition-failed", currentVersion: null });
  const restored = await store.versions.restore(key, older.versionId, { ifMatch: null });
  assert.deepEqual([restored.hash, restored.metadata, await textOf(store.get(key))], [first.hash, first.metadata, "first"]);

  const [current] = await all(store.versions.list(key));
  for (const { versionId } of [older, marker, current]) await store.versions.purge(key, versionId);
  assert.equal(await textOf(store.get(key)), "second");
  assert.deepEqual((await all(store.versions.list(key))).map(({ versionId }) => versionId), [newer.versionId]);
  await assert.rejects(store.versions.get(key, older.versionId), { code: "not-found", key });
}

export async function largeVersion({ store, folder }) {
  const [key, bytes] = [`${folder}film`, randomBytes(3 * MIB + 5)];
  await store.put(key, bytes);
  await store.put(key, randomBytes(2 * MIB));
  const [, { versionId }] = await all(store.versions.list(key));
  const read = async (response) => Buffer.from(await (await response).arrayBuffer());
  const reports = [];
  assert(bytes.equals(await read(store.versions.get(key, versionId, { onProgress: (progress) => reports.push(progress) }))));
  assert.deepEqual(reports.at(-1), { loaded: bytes.length, total: bytes.length });
  const range = { start: MIB - 3, end: 2 * MIB + 3 };
  assert(bytes.subarray(range.start, range.end).equals(await read(store.versions.get(key, versionId, { range }))));

  await store.versions.restore(key, versionId);
  await store.versions.purge(key, versionId);
  assert(bytes.equals(await read(store.get(key))));
}

export async function corruptedVersion({ store, storeWith, folder }) {
  const corrupting = storeWith({
    async fetch(url, init) {
      const response = await fetch(url, init);
      const body = Buffer.from(await response.arrayBuffer());
      const at = body.indexOf("x".repeat(100));
      if (at >= 0) body[at] = 0;
      return new Response(body, response);
    },
  });
  for (const size of [1_000, MIB + 1_000]) {
    const key = folder + size;
    await store.put(key, "x".repeat(size));
    await store.delete(key);
    const [, { versionId }] = await all(store.versions.list(key));
    const firstChunk = async () => (await corrupting.versions.get(key, versionId)).body.getReader().read();
    await assert.rejects(firstChunk(), { code: "integrity" });
  }
}

export async function lostResponses({ store, storeWith, folder }) {
  const fetch = losingResponses((url) => /Restore|Undelete|Purge/.test(url));
  const [key, unlucky] = [`${folder}a`, storeWith({ fetch })];
  const ids = async () => (await all(store.versions.list(key))).map(({ versionId }) => versionId);
  await store.put(key, "first");
  await store.put(key, "second");
  const [second, first] = await ids();

  const restored = await unlucky.versions.restore(key, first);
  const [third, ...older] = await ids();
  assert.deepEqual(older, [second, first]);
  await store.delete(key);
  assert.equal((await unlucky.trash.undelete(key)).hash, restored.hash);
  await unlucky.versions.purge(key, third);
  await unlucky.versions.purge(key, first);
  assert.deepEqual(await ids(), [second]);
  assert(fetch.seen >= 8, `only ${fetch.seen} requests were sent`);
}
