// Retention and legal holds.

import assert from "node:assert/strict";

import { all, DAY_MS } from "./deployment.mjs";

const FORBIDDEN = { code: "forbidden" };
const BYPASS = { bypassGovernance: true };

export async function retention({ adminStore, folder }) {
  const [store, key] = [adminStore("locked"), `${folder}a`];
  const { versions } = store;
  for (const body of ["first", "second"]) await store.put(key, body);
  const [current, old] = await all(versions.list(key));
  const until = new Date(Date.now() + DAY_MS);
  const [governance, compliance] = [{ mode: "governance", until }, { mode: "compliance", until }];

  assert.deepEqual(await versions.setLock(key, { versionId: old.versionId, retention: governance }), { ...old, retention: governance });
  assert.deepEqual((await versions.setLock(key, { retention: compliance })).versionId, current.versionId);
  assert.deepEqual((await all(versions.list(key))).map((version) => version.retention), [compliance, governance]);
  await assert.rejects(versions.purge(key, old.versionId), FORBIDDEN);
  await assert.rejects(versions.purge(key, current.versionId, BYPASS), FORBIDDEN);
  await assert.rejects(versions.setLock(key, { retention: null, ...BYPASS }), FORBIDDEN);
  await assert.rejects(versions.setLock(key, { versionId: old.versionId, retention: null }), FORBIDDEN);
  await assert.rejects(versions.setLock(key, { versionId: old.versionId, retention: { ...governance, until: new Date(1_000) }, ...BYPASS }), { code: "invalid" });

  assert.equal((await versions.setLock(key, { versionId: old.versionId, retention: null, ...BYPASS })).retention, undefined);
  await versions.setLock(key, { versionId: old.versionId, retention: governance });
  await versions.purge(key, old.versionId, BYPASS);
  assert.equal((await all(versions.list(key))).length, 1);
}

export async function legalHold({ storeWith, adminStore, folder }) {
  const [store, { versions }, held] = [storeWith({ bucket: "locked" }), adminStore("locked"), `${folder}a`];
  const keys = [held, `${folder}b`];
  for (const key of keys) await store.put(key, "x");
  await assert.rejects(store.versions.setLock(held, { legalHold: true }), FORBIDDEN);
  const { versionId, legalHold } = await versions.setLock(held, { legalHold: true });
  assert.equal(legalHold, true);

  await store.deleteMany(keys);
  await assert.rejects(store.trash.empty(folder), { ...FORBIDDEN, key: held });
  await assert.rejects(versions.purge(held, versionId, BYPASS), FORBIDDEN);
  assert.deepEqual((await all(store.trash.list(folder))).map((entry) => [entry.key, entry.legalHold, entry.keptUntil]), [[held, true, null]]);
  await versions.setLock(held, { versionId, legalHold: false });
  assert.equal(await store.trash.empty(folder), 1);
}
