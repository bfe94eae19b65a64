// Bad input and missing rights get a typed error, and change nothing.

import assert from "node:assert/strict";

import { all, DAY_MS, textOf } from "./deployment.mjs";

export async function badInput({ store, folder }) {
  const [{ versions, trash }, key, other] = [store, `${folder}a`, `${folder}b`];
  for (const name of [key, key, other]) await store.put(name, "x");
  await store.delete(key);
  const before = await all(versions.listAll(folder));
  const [marker, { versionId, version }, , foreign] = before;

  const ids = [["invalid", [undefined, null, "", 7, "no id", "x".repeat(2_000), version]], ["not-found", [foreign.versionId, "null"]]];
  for (const [code, given] of ids) {
    for (const id of given) {
      for (const call of ["get", "restore", "purge"]) await assert.rejects(versions[call](key, id), { code }, `${call} of ${id}`);
    }
  }
  const until = new Date(Date.now() + DAY_MS);
  const calls = [
    [() => versions.get(key, marker.versionId), /marker/],
    [() => all(versions.list("")), /listAll/],
    [() => versions.purge(key, versionId, { bypassGovernance: "false" }), /bypassGovernance/],
    [() => versions.setLock(key), /options/],
    [() => versions.setLock(key, { versionId }), /retention or legalHold/],
    [() => versions.setLock(key, { versionId: "", legalHold: true }), /version id/],
    [() => versions.setLock(key, { retention: { until } }), /mode/],
    [() => versions.setLock(key, { retention: { mode: "governance", until: "2099-01-01" } }), /Date/],
    [() => versions.rewind(folder, Date.now()), /Date/],
    [() => versions.rewind(folder, new Date("yesterday")), /valid date/],
    [() => versions.rewind(folder, until), /future/],
    [() => versions.rewind(undefined, new Date(0)), /prefix/],
    [() => trash.empty(""), /all: true/],
    [() => trash.purge(""), /key/],
  ];
  for (const [call, message] of calls) await assert.rejects(call(), { code: "invalid", message }, String(call));
  assert.deepEqual(await all(versions.listAll(folder)), before);
}

export async function missingVerbs({ store, user, adminStore }) {
  const [{ versions, trash }, folder, admin] = [store, `basic/${user}/`, adminStore("trash")];
  const [key, unpurgeable] = [`${folder}a`, `cautious/${user}/a`];
  for (const name of [key, unpurgeable]) {
    await store.put(name, "secret");
    await admin.delete(name);
  }
  const [, { versionId }] = await all(admin.versions.list(key));
  const calls = [
    () => all(versions.list(key)),
    () => all(versions.listAll(folder)),
    () => all(trash.list(folder)),
    () => versions.get(key, versionId),
    () => versions.restore(key, versionId),
    () => versions.rewind(folder, new Date(1_000), { dryRun: true }),
    () => versions.purge(key, versionId),
    () => trash.undelete(key),
    () => trash.purge(unpurgeable),
    () => trash.empty(`cautious/${user}/`),
  ];
  for (const call of calls) await assert.rejects(call(), { code: "forbidden" }, String(call));
  assert.equal(await textOf(admin.versions.get(key, versionId)), "secret");
  assert.equal((await trash.undelete(unpurgeable)).size, 6);
}
