// Deleting, undeleting and emptying the trash.

import assert from "node:assert/strict";

import { until } from "../../harness/wait.mjs";
import { all, contents, DAY_MS, textOf } from "./deployment.mjs";

export async function undelete({ scope, store, storeWith, folder }) {
  const key = `${folder}a`;
  await store.put(key, "first");
  const info = await store.put(key, "second");
  const watch = store.watch(folder);
  scope.defer(watch.subscribe(() => undefined));
  const untilShown = (count) => until(`the watch shows ${count}`, () => watch.getSnapshot().status === "live" && watch.getSnapshot().objects.length === count);
  const [{ versionId }] = await all(store.versions.list(key));
  await assert.rejects(store.trash.undelete(key), { code: "condition-failed" });
  await untilShown(1);

  await store.delete(key);
  await untilShown(0);
  const [{ objects: [entry, ...others], versioning }] = await all(store.trash.list(folder).pages());
  assert.deepEqual([entry.key, entry.versionId, entry.hash, entry.size, others, versioning], [key, versionId, info.hash, 6, [], "enabled"]);
  assert(entry.deleted >= info.modified);
  const keptDays = (entry.keptUntil - entry.deleted) / DAY_MS;
  assert(keptDays >= 30 && keptDays < 31.01, `kept for ${keptDays} days`);

  const back = await store.trash.undelete(key);
  assert.deepEqual([back.modified, await textOf(store.get(key)), await all(store.trash.list(folder))], [info.modified, "second", []]);
  await untilShown(1);
  assert.equal(watch.getSnapshot().objects[0].version, back.version);
  await assert.rejects(store.trash.undelete(`${folder}never`), { code: "not-found" });

  const [plain] = await all(storeWith({ bucket: "plain" }).trash.list(folder).pages());
  assert.deepEqual(plain, { objects: [], prefixes: [], versioning: "off" });
}

export async function emptyTrash({ store, folder }) {
  const names = ["a", "b", "sub/c", "sub/d"];
  for (const body of ["old", "new"]) await store.putMany([...names, "kept"].map((name) => ({ key: folder + name, body })));
  await store.deleteMany(names.map((name) => folder + name));
  const pages = await all(store.trash.list(folder, { delimiter: "/", pageSize: 1 }).pages());
  assert.deepEqual(pages.flatMap(({ objects, prefixes }) => [...objects.map(({ key }) => key), ...prefixes]), ["a", "b", "sub/"].map((name) => folder + name));

  assert.equal(await store.trash.purge(`${folder}a`), 3);
  await assert.rejects(store.trash.undelete(`${folder}a`), { code: "not-found" });
  const reports = [];
  assert.equal(await store.trash.empty(folder, { dryRun: true }), 3);
  await assert.rejects(store.trash.empty(folder, { dry_run: true }), /no option "dry_run"/);
  for (const options of [{ dryRun: true }, { versionId: "null" }]) {
    const key = `${folder}absent`;
    for (const call of [() => store.delete(key, options), () => store.deleteMany([key], options), () => store.rename(key, `${key}2`, options)]) {
      await assert.rejects(call, { code: "invalid", message: /has no option/ });
    }
  }
  assert.equal(await store.trash.empty(folder, { onProgress: (progress) => reports.push(progress) }), 3);
  assert.deepEqual(reports.at(-1), { purged: 3 });
  assert.deepEqual((await all(store.versions.listAll(folder))).map(({ key }) => key), [`${folder}kept`, `${folder}kept`]);

  assert.equal(await store.trash.purge(`${folder}kept`), 1);
  assert.deepEqual([await contents(store, folder), (await store.usage(folder)).versions], [{ kept: "new" }, 0]);
}

export async function undeleteWhileEmptying({ store, storeWith, folder }) {
  const key = `${folder}a`;
  for (const body of ["old", "new"]) await store.put(key, body);
  await store.delete(key);
  let undeleted;
  const overtaken = storeWith({
    async fetch(url, init) {
      if (String(url).endsWith("/Purge")) undeleted ??= store.trash.undelete(key);
      await undeleted;
      return fetch(url, init);
    },
  });
  assert.equal(await overtaken.trash.empty(folder), 0);
  assert.equal((await all(store.versions.list(key))).length, 2);
}
