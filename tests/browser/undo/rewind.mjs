// Putting a prefix back as it was, and undoing that.

import assert from "node:assert/strict";

import { decode } from "../../limits/protobuf.mjs";
import { all, contents, losingResponses, moment } from "./deployment.mjs";

const BEFORE = { deleted: "old", overwritten: "old", same: "old" };
const AFTER = { added: "new", overwritten: "new", same: "old" };

/** Writes BEFORE and then AFTER, and resolves to a time between them. */
async function damage(store, folder, remove = (key) => store.delete(key)) {
  for (const [name, body] of Object.entries(BEFORE)) await store.put(folder + name, body);
  const time = await moment();
  for (const name of ["added", "overwritten"]) await store.put(folder + name, "new");
  await remove(`${folder}deleted`);
  await moment();
  return time;
}

const countsOf = ({ began: _, ...counts }) => counts;

export async function rewind({ store, folder }) {
  const time = await damage(store, folder);
  const counts = { restored: 2, deleted: 1, unchanged: 1, gone: 0, failed: 0 };
  const [changes, reports] = [[], []];
  assert.deepEqual(countsOf(await store.versions.rewind(folder, time, { dryRun: true, onChange: (change) => changes.push(change) })), counts);
  const restoring = async (key) => ({ key, action: "restore", versionId: (await all(store.versions.list(key))).at(-1).versionId });
  assert.deepEqual(changes, [{ key: `${folder}added`, action: "delete" }, await restoring(`${folder}deleted`), await restoring(`${folder}overwritten`)]);
  assert.deepEqual(await contents(store, folder), AFTER);

  const result = await store.versions.rewind(folder, time, { onProgress: (soFar) => reports.push(soFar) });
  assert.deepEqual([countsOf(result), await contents(store, folder)], [counts, BEFORE]);
  assert.deepEqual([reports[0].began, reports[0].restored, reports.at(-1)], [result.began, 0, result]);
  const again = await store.versions.rewind(folder, time);
  assert.deepEqual([again.restored, again.deleted], [0, 0]);

  await store.versions.rewind(folder, result.began);
  assert.deepEqual(await contents(store, folder), AFTER);
}

export async function retriedRewind({ store, storeWith, folder }) {
  const time = await damage(store, folder);
  const isDry = async (init) => decode(Buffer.from(await new Response(init.body).arrayBuffer()).subarray(5)).get(4) === 1;
  const fetch = losingResponses(async (_, init) => !(await isDry(init)));
  const { began } = await storeWith({ fetch }).versions.rewind(folder, time);
  assert.deepEqual([fetch.seen >= 2, await contents(store, folder)], [true, BEFORE]);
  await store.versions.rewind(folder, began);
  assert.deepEqual(await contents(store, folder), AFTER);
}

export async function partlyRefusedRewind({ store, user, adminStore }) {
  const [folder, changes] = [`cautious/${user}/`, []];
  const time = await damage(store, folder, (key) => adminStore("trash").delete(key));
  const { restored, failed } = await store.versions.rewind(folder, time, { onChange: (change) => changes.push(change) });
  const { error } = changes.find(({ action }) => action === "fail");
  assert.deepEqual([restored, failed, error.name, error.key], [2, 1, "ForbiddenError", `${folder}added`]);
  assert.deepEqual(await contents(store, folder), { added: "new", ...BEFORE });
}
