// An S3 target keeps no writer out, so the mirror itself must spare the objects of others.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { Store, secretOf } from "../s3/minio/stores.mjs";
import { createSite, fill, Mirror, s3Side } from "./sites.mjs";

test("with MinIO as the target", async (t) => {
  const scope = Scope.of(t);
  const store = await Store.startMinio(t);
  const minio = s3Side(scope, store.url, "owner", secretOf("owner"));
  const site = await createSite(scope, "source");
  await site.start();
  const read = (Bucket, Key) => minio.s3.getObject({ Bucket, Key }).then(({ Body }) => Body.transformToString(), ({ name }) => name);

  await t.test("a follower neither overwrites nor deletes after a promotion", async () => {
    const mirror = new Mirror(scope, site, minio, "--bucket=moved");
    await fill(site, "moved/", 4);
    await mirror.pass();
    const follower = await mirror.follow();
    await site.put("moved/last", "x");
    await follower.until("it has caught up", async () => (await read("moved", "last")) === "x" && (await follower.metric("lag_seconds", "moved")) === 0);

    await mirror.exits(0, "--promote");
    for (const Key of ["1", "2"]) await minio.s3.putObject({ Bucket: "moved", Key, Body: "own" });
    await Promise.all([site.put("moved/1", "stale"), site.object("DELETE", "moved/2")]);
    assert.equal(await follower.ended(), 4, follower.stderr);
    assert.deepEqual([await read("moved", "1"), await read("moved", "2")], ["own", "own"]);
    assert.match(follower.stderr, /bucket moved was promoted/);
  });

  await t.test("another writer's object is held until --overwrite, and copying goes on", async () => {
    const buckets = ["shared", "other"];
    const mirror = new Mirror(scope, site, minio, ...buckets.map((bucket) => `--bucket=${bucket}`));
    for (const bucket of buckets) await fill(site, `${bucket}/`, 4);
    await mirror.pass();
    for (const Key of ["stray", "2"]) await minio.s3.putObject({ Bucket: "shared", Key, Body: "own" });
    for (const bucket of buckets) await site.put(`${bucket}/1`, "new");

    assert.match(await mirror.exits(1), /not the mirror's copies.*--overwrite/);
    for (const key of ["stray", "2"]) assert.equal(await read("shared", key), "own");
    for (const bucket of buckets) assert.equal(await read(bucket, "1"), "new");
    await mirror.pass(0, "--overwrite");
    assert.equal(await read("shared", "stray"), "NoSuchKey");
    assert.equal(await read("shared", "2"), "2");
  });

  await t.test("another writer's copy of a mirrored object is held too", async () => {
    const mirror = new Mirror(scope, site, minio, "--bucket=copied");
    await fill(site, "copied/", 5);
    await site.cli.run("rm", "copied/4");
    await mirror.pass();
    for (const Key of ["4", "own"]) await minio.s3.copyObject({ Bucket: "copied", Key, CopySource: "copied/0" });
    assert.equal((await mirror.pass(1)).held_deletes, 2);
    for (const key of ["4", "own"]) assert.equal(await read("copied", key), "0");
  });

  await t.test("a delete that the store refuses uses none of the hourly limit", async () => {
    const flags = ["--bucket=guarded", "--max-deletes=1"];
    const mirror = new Mirror(scope, site, minio, ...flags);
    await fill(site, "guarded/", 4);
    await mirror.pass();
    const Statement = [
      { Effect: "Allow", Action: ["s3:*"], Resource: ["arn:aws:s3:::*"] },
      { Effect: "Deny", Action: ["s3:DeleteObject"], Resource: ["arn:aws:s3:::guarded/0"] },
    ];
    await store.putPolicy("keeper", JSON.stringify({ Version: "2012-10-17", Statement }));
    await store.addUser("keeper", "keeper");
    await site.cli.run("rm", "guarded/0");
    const refused = new Mirror(scope, site, s3Side(scope, store.url, "keeper", secretOf("keeper")), ...flags);
    assert.match(await refused.exits(1), /guarded\/0: .*AccessDenied/);
    assert.equal((await mirror.pass()).deleted, 1);

    await site.cli.run("rm", "guarded/1");
    assert.match(await mirror.exits(1), /the limit is 1 an hour, and this hour has used 1\./);
  });

  await t.test("a follower that waits for its source does not refill a bucket that was promoted and emptied", async () => {
    const mirror = new Mirror(scope, site, minio, "--bucket=queue");
    await site.put("queue/job", "x");
    await mirror.pass();
    await site.stop();
    const follower = await mirror.follow();
    await mirror.exits(0, "--promote");
    await minio.s3.deleteObject({ Bucket: "queue", Key: "job" });
    await site.start();
    assert.equal(await follower.ended(), 4, follower.stderr);
    assert.equal(await read("queue", "job"), "NoSuchKey");
  });
});
