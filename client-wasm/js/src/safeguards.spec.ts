import assert from "node:assert/strict";
import { test } from "node:test";

import { Admin } from "./admin.js";
import { TestBed } from "./test-bed.js";

/** Each takes options that its type does not allow. */
type Call = (options: never) => Promise<unknown>;

test("a safeguard that a call lacks is refused before any request", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  const { buckets, grants, shares, trash, versions } = store;
  const refuses = async (calls: readonly Call[], variants: readonly object[], message: RegExp): Promise<void> => {
    for (const call of calls) {
      for (const options of variants) {
        await assert.rejects(call(options as never), { code: "invalid", message }, `${call} ${JSON.stringify(options)}`);
      }
    }
  };
  const overwrites: Call[] = [
    (options) => store.put("k", "new", options),
    (options) => store.putMany([{ key: "k", body: "new", ...(options as object) }]).then(([result]) => result?.ok || Promise.reject(result?.error)),
    (options) => store.copy("a", "k", options),
    (options) => store.rename("a", "k", options),
    (options) => store.update("k", () => "new", options),
    (options) => versions.restore("k", "1", options),
  ];
  const writes: Call[] = [...overwrites, (options) => store.delete("k", options), (options) => store.setMetadata("k", {}, options)];
  const batches: Call[] = [(options) => store.putMany([{ key: "k", body: "" }], options), (options) => store.deleteMany(["k"], options)];
  const others: Call[] = [
    (options) => buckets.create("b", "", options),
    (options) => buckets.configure("b", { publicRead: true }, options),
    (options) => buckets.delete("b", options),
    (options) => shares.create("k", options),
    (options) => shares.createFolder("a/", options),
    (options) => shares.revoke("1", options),
    (options) => grants.create("a/", options),
    (options) => grants.invite("a/", options),
    (options) => grants.accept("1", options),
    (options) => grants.setRole("1", "viewer", options),
    (options) => grants.revoke("1", options),
    (options) => versions.setLock("k", options),
    (options) => versions.purge("k", "1", options),
    (options) => trash.undelete("k", options),
  ];
  const prefixes: Call[] = [
    (options) => store.deletePrefix("a/", options),
    (options) => trash.empty("a/", options),
    (options) => versions.rewind("a/", new Date(), options),
  ];
  await refuses([...writes, ...batches, ...others], [{ dryRun: true }, { dry_run: 1 }], /has no option "dry.*Check first/);
  await refuses([...writes, ...batches, ...others, ...prefixes], [{ bucket: "other" }, { destinationBucket: "other" }, { Bucket: "other" }], /a Store of that bucket|"toBucket"/);
  await refuses([...writes, ...batches], [{ onlyIfNew: true }, { onlyIf: { etagMatches: "1" } }], /has no option "onlyIf/);
  await refuses(overwrites, [{ overwrite: false }, { upsert: false }, { allowOverwrite: false }, { onlyIfNew: true }], /Use ifNoneMatch: "\*"/);
  await refuses(writes, [{ version: "1" }, { etag: "1" }, { versionId: "1" }, { version: "1", ifMatch: "2" }], /has no option.*ifMatch/);
  await refuses(batches, [{ ifMatch: "1" }, { version: "1" }], /on each putMany item or delete/);
  await refuses(batches.slice(0, 1), [{ ifNoneMatch: "*" }, { ifMatch: null }, { upsert: false }], /on each putMany item/);
  await refuses(prefixes, [{ delimiter: "/" }, { recursive: false }], /includes subfolders/);
  await refuses([(options) => store.delete("k", options)], [{ version: "1", hash: "2" }], /ifMatch/);
  assert.deepEqual(bed.requests, []);
});

test("an option that asks for no protection, or for one that the call gives, only warns", async (context) => {
  const warn = context.mock.method(console, "warn", () => undefined);
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  for (const options of [{ dryRun: false }, { upsert: true }, { overwrite: undefined }, { version: undefined }, { delimiter: "/" }]) {
    await store.put("k", "new", options as never);
  }
  assert.equal(warn.mock.callCount(), 5);
  await store.put("fresh", "new", { upsert: false, ifNoneMatch: "*" } as never);
  const { version } = await store.put("k", "new");
  await store.put("k", "newer", { version, ifMatch: version } as never);
  await store.head("k", { dryRun: true, version } as never);
  assert.equal(await store.delete("k", { dryRun: false, overwrite: false, onlyIfNew: false, bucket: undefined } as never), true);
});

test("an ObjectInfo still serves as the options of a put", async (context) => {
  context.mock.method(console, "warn", () => undefined);
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  const info = await store.put("k", "first", { contentType: "text/x-kept" });
  await store.put("k", "second");
  assert.equal((await store.put("k", "third", info)).contentType, "text/x-kept");
  assert.equal((await store.putMany([{ ...info, body: "fourth" }]))[0]?.ok, true);
});

test("an admin change refuses a safeguard before any request", async (context) => {
  const bed = await TestBed.start(context, 1);
  const admin = new Admin({ endpoints: bed.cluster.urls, fetch: bed.fetch });
  const dryRun = { dryRun: true } as never;
  const hook = { name: "h", bucket: "b", url: `${bed.cluster.urls[0]}/hook` };
  for (const call of [
    () => admin.revokeKey("1", dryRun),
    () => admin.deleteIssuer("i", dryRun),
    () => admin.discardDeliveries("h", ["1"], dryRun),
    () => admin.setPaused(true, dryRun),
    () => admin.setHook(hook, { overwrite: false } as never),
  ]) {
    await assert.rejects(call, { code: "invalid", message: /has no option/ });
  }
  assert.deepEqual(bed.requests, []);
});
