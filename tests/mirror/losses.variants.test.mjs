// What counts as evidence for a loss: old dates that are legitimate, expired tombstones, reused versions, and S3 sources.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Scope } from "../harness/scope.mjs";
import { forEachNumber } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { Store, secretOf } from "../s3/minio/stores.mjs";
import { anonymousStatus, createSite, fill, keysOf, Mirror, reversed, s3Side, setBucket, snapshot, startSites, UNCHANGED, versions } from "./sites.mjs";

test("an undelete, a rewind and a restore at the source are followed, although they bring older dates", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  const mirror = new Mirror(scope, a, b, "--max-deletes=0");
  const buckets = { plain: "", trash: 'trash = "1d"', versioned: "versioning = true" };
  for (const [bucket, settings] of Object.entries(buckets)) {
    await setBucket(a, bucket, settings);
    await a.put(`${bucket}/file`, "first");
  }
  await a.cli.run("backup", "nightly");
  await mirror.pass();
  const earlier = new Date().toISOString();
  const second = await a.cli.file("second");
  for (const command of [
    ["rm", "trash/file"],
    ["trash", "undelete", "trash/file"],
    ["put", "versioned/file", second],
    ["rewind", "versioned", `--to=${earlier}`],
    ["put", "plain/file", second],
    ["restore", "nightly", "plain", "--overwrite"],
  ]) {
    await a.cli.run(...command);
    assert((await mirror.pass()).equal, command.join(" "));
  }
  for (const bucket of Object.keys(buckets)) {
    assert.equal((await b.object("GET", `${bucket}/file`)).text, "first");
    assert.deepEqual(await versions(b, bucket), await versions(a, bucket));
  }
});

for (const settings of ["versioning = false", "versioning = true"]) {
  test(`a rolled-back source that is written to again stops all buckets and settings, with ${settings}`, async (t) => {
    const scope = Scope.of(t);
    const [a, b] = await startSites(scope);
    const mirror = new Mirror(scope, a, b);
    await setBucket(a, "docs", settings);
    await setBucket(a, "other", "public_read = true");
    for (const name of ["docs/file", "other/file"]) await a.put(name, "first");
    await mirror.pass();
    const rollBack = await snapshot(a);
    await a.put("docs/file", "only at the standby");
    await setBucket(a, "other", "");
    await mirror.pass();
    const good = await versions(b, "docs");

    await rollBack();
    for (const body of ["again", "and again"]) await a.put("docs/file", body);
    await a.put("other/new", "x");
    // A refused pass must not raise the source's mark until it passes for a current one.
    for (let pass = 0; pass < 4; pass++) assert.match(await mirror.exits(4), /went back in time/);
    await mirror.exits(0, "--promote");
    assert.deepEqual(await versions(b, "docs"), good);
    assert.deepEqual(await keysOf(b, "other"), ["file"]);
    assert.equal(await anonymousStatus(b, "other/file"), 401);
  });
}

test("deletes whose tombstones have expired are followed, unless they take most of a bucket", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  const mirror = new Mirror(scope, a, b);
  await a.stop();
  a.flags.push("--tombstone-expiry-s=1");
  await a.start();
  for (const [prefix, count] of Object.entries({ "few/gone/": 2, "few/kept/": 8, "most/gone/": 8, "most/kept/": 2 })) await fill(a, prefix, count);
  await mirror.pass();
  const records = await a.metric("held_records");
  for (const bucket of ["few", "most"]) await a.cli.run("rm", "-r", `${bucket}/gone/`);
  await until("the tombstones have expired", async () => (await a.metric("held_records")) <= records - 10);

  assert.deepEqual(await mirror.pass(1), { ...UNCHANGED, equal: false, deleted: 2, held_deletes: 8 });
  assert.deepEqual(await mirror.pass(0, "--allow-empty-source"), { ...UNCHANGED, deleted: 8 });
});

test("a failback over locks that never crossed", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  const mirror = new Mirror(scope, a, b);
  const back = reversed(a, b);
  for (const bucket of ["held", "retained", "rewritten"]) {
    await setBucket(a, bucket, "[lock]");
    await a.put(`${bucket}/file`, "x");
  }
  await mirror.pass();
  await mirror.exits(0, "--promote");
  for (const site of [a, b]) await site.put("rewritten/file", site.name);

  await t.test("says that it lifts a legal hold", async () => {
    await a.cli.run("versions", "lock", "held/file", "--hold");
    assert.match(await back.exits(4), /held\/file.*a lock is lifted or shortened/);
    assert.deepEqual((await back.lines(4)).filter(({ unlocks }) => unlocks).map(({ bucket }) => bucket), ["held"]);
  });

  for (const bucket of ["retained", "rewritten"]) {
    await t.test(`changes nothing if a ${bucket} file is under compliance retention`, async () => {
      await a.cli.run("versions", "lock", `${bucket}/file`, "--mode=compliance", "--for=1d");
      assert.match(await back.exits(4, "--overwrite", "--bucket=held", `--bucket=${bucket}`), /compliance retention/);
      assert.deepEqual((await a.json("bucket", "list")).filter(({ standby }) => standby), []);
    });
  }
});

test("another address of an S3 target is not taken for a rollback of the source", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  const { accessKeyId, secretAccessKey } = await b.s3.config.credentials();
  const mirrorTo = (url) => new Mirror(scope, a, s3Side(scope, url, accessKeyId, secretAccessKey));
  await a.put("docs/file", "x");
  await mirrorTo(b.url).pass();
  assert.deepEqual(await mirrorTo(b.url.replace("127.0.0.1", "localhost")).pass(), UNCHANGED);
});

test("with MinIO, which gives no evidence", async (t) => {
  const scope = Scope.of(t);
  const minio = s3Side(scope, (await Store.startMinio(t)).url, "owner", secretOf("owner"));
  const { s3 } = minio;
  const site = await createSite(scope, "holdfast");
  await site.start();
  const putMany = (Bucket, prefix, count) => forEachNumber(count, (number) => s3.putObject({ Bucket, Key: prefix + number, Body: "x" }));
  const deleteMany = (Bucket, count) => forEachNumber(count, (number) => s3.deleteObject({ Bucket, Key: `${number}` }));
  const createMirrored = async (Bucket, options) => {
    await s3.createBucket({ Bucket, ...options });
    await putMany(Bucket, "", 5);
    const mirror = new Mirror(scope, minio, site, `--bucket=${Bucket}`);
    await mirror.pass();
    return mirror;
  };

  for (const count of [3, 5]) {
    await t.test(`the loss of ${count} objects of 5 is held, also after new ones outnumber them`, async () => {
      const bucket = `loses-${count}`;
      const mirror = await createMirrored(bucket);
      await deleteMany(bucket, count);
      assert.match(await mirror.exits(1), /--allow-empty-source/);
      await putMany(bucket, "new/", 10);
      for (const copied of [10, 0]) assert.deepEqual(await mirror.pass(1), { ...UNCHANGED, equal: false, copied, copied_bytes: copied, held_deletes: count });
      assert.equal((await mirror.pass(0, "--allow-empty-source")).deleted, count);
    });
  }

  await t.test("a doubted source's new write does not replace a held object", async () => {
    const mirror = await createMirrored("doubted");
    await deleteMany("doubted", 4);
    await mirror.pass(1);
    await s3.putObject({ Bucket: "doubted", Key: "0", Body: "later" });
    assert.match(await mirror.exits(1), /--overwrite/);
    assert.equal((await site.object("GET", "doubted/0")).text, "x");
    await mirror.pass(0, "--overwrite");
    assert.equal((await site.object("GET", "doubted/0")).text, "later");
  });

  await t.test("a lifted lock and the loss of a locked version need --overwrite", async () => {
    const mirror = await createMirrored("locked", { ObjectLockEnabledForBucket: true });
    const object = { Bucket: "locked", Key: "held" };
    const { VersionId } = await s3.putObject({ ...object, Body: "x", ChecksumAlgorithm: "CRC32", ObjectLockLegalHoldStatus: "ON" });
    await mirror.pass();
    const locked = await versions(site, "locked");
    await s3.putObjectLegalHold({ ...object, LegalHold: { Status: "OFF" } });
    assert.match(await mirror.exits(1, "--compare-tags"), /--overwrite/);
    await s3.deleteObject({ ...object, VersionId });
    assert.match(await mirror.exits(1, "--allow-empty-source"), /--overwrite/);
    assert.deepEqual(await versions(site, "locked"), locked);
    assert.match(JSON.stringify(locked), /hold":true/);
    assert.equal((await mirror.pass(0, "--overwrite")).deleted, 1);
  });

  await t.test("a loss that makes an older version current needs --overwrite", async () => {
    const mirror = await createMirrored("versioned", { ObjectLockEnabledForBucket: true });
    const object = { Bucket: "versioned", Key: "0" };
    const middle = await s3.putObject({ ...object, Body: "middle" });
    const newest = await s3.putObject({ ...object, Body: "newest" });
    await mirror.pass();
    await s3.deleteObject({ ...object, VersionId: middle.VersionId });
    assert.equal((await mirror.pass()).deleted, 1);
    await s3.deleteObject({ ...object, VersionId: newest.VersionId });
    assert.match(await mirror.exits(1), /--overwrite/);
    assert.equal((await site.object("GET", "versioned/0")).text, "newest");
    assert.equal((await mirror.pass(0, "--overwrite")).deleted, 1);
  });

  await t.test("any loss in a bucket with a new creation date needs --overwrite", async () => {
    const Bucket = "recreated";
    const mirror = await createMirrored(Bucket);
    await deleteMany(Bucket, 5);
    await s3.deleteBucket({ Bucket });
    await s3.createBucket({ Bucket });
    await putMany(Bucket, "", 4);
    for (const flags of [[], ["--allow-empty-source"]]) assert.match(await mirror.exits(1, ...flags), /--overwrite/);
    assert.equal((await mirror.pass(0, "--overwrite")).deleted, 1);
    await deleteMany(Bucket, 1);
    assert.equal((await mirror.pass()).deleted, 1);
  });

  await t.test("an S3 target keeps the budget and the held deletes until its promotion", async () => {
    const mirror = new Mirror(scope, site, minio, "--bucket=out");
    await fill(site, "out/", 5);
    await mirror.pass();
    await site.cli.run("rm", "out/0");
    await mirror.pass(0, "--max-deletes=1");
    await site.cli.run("rm", "out/1");
    await mirror.pass(1, "--max-deletes=1");
    assert.match(await mirror.exits(4, "--promote"), /out\/1/);
    await mirror.exits(0, "--promote", "--held-deletes=apply");
    assert.deepEqual((await s3.listObjectsV2({ Bucket: "out" })).Contents.map(({ Key }) => Key), ["2", "3", "4"]);
  });
});

test("a promotion does not apply the held delete of a file or version that the source has just restored", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  await a.cli.run("bucket", "create", "kept", await a.cli.file("versioning = true"));
  await Promise.all([a.put("docs/restored", "x"), a.put("docs/deleted", "x"), a.put("kept/k", "restored")]);
  await a.cli.run("backup", "nightly");
  await a.put("kept/k", "purged");
  const mirror = new Mirror(scope, a, b);
  await mirror.pass();
  const follower = await mirror.follow("--max-deletes=0");
  await a.cli.run("rm", "-r", "docs/");
  await follower.until("it holds the deletes", async () => (await follower.metric("held_deletes", "docs")) === 2);
  await a.cli.run("rm", "kept/k");
  await a.cli.run("trash", "purge", "kept/k");
  await follower.until("it holds the purge", async () => (await follower.metric("held_deletes", "kept")) === 2);
  // The pauses between comparisons double, and the next comparison would hide the fault.
  await sleep(17_000);
  await a.cli.run("restore", "nightly", "docs/restored");
  await a.cli.run("restore", "nightly", "kept/k");
  for (const key of ["later-1", "later-2"]) {
    await a.put(`docs/${key}`, "x");
    await follower.until(`${key} has crossed`, async () => (await keysOf(b, "docs")).includes(key));
  }
  await follower.stop();
  await mirror.exits(0, "--promote", "--held-deletes=apply");
  assert.deepEqual(await keysOf(b, "docs"), ["later-1", "later-2", "restored"]);
  const sizesAt = async (site) => (await site.json("versions", "list", "kept/k")).map((version) => version.size);
  assert.deepEqual(await sizesAt(b), ["restored".length]);
});
