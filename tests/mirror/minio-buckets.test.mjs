// A bucket that is deleted at the source does not live on unnoticed at the target, when MinIO is one of the sides.

import assert from "node:assert/strict";
import { test } from "node:test";

import { startSides } from "./minio-sides.mjs";
import { anonymousStatus, keysOf, Mirror } from "./sites.mjs";

const publicPolicy = (bucket) => JSON.stringify({ Version: "2012-10-17", Statement: [{ Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: `arn:aws:s3:::${bucket}/*` }] });

test("deleted buckets", async (t) => {
  const { minio, site, inward } = await startSides(t);
  const { s3 } = minio;

  await t.test("moving in, its deletes are held, and no promotion publishes it", async () => {
    const mirror = new Mirror(site.scope, minio, site);
    for (const Bucket of ["gone", "kept"]) {
      await s3.createBucket({ Bucket });
      await s3.putObject({ Bucket, Key: "file", Body: "x" });
      await s3.putBucketPolicy({ Bucket, Policy: publicPolicy(Bucket) });
    }
    await mirror.pass();
    await s3.deleteObject({ Bucket: "gone", Key: "file" });
    await s3.deleteBucket({ Bucket: "gone" });

    for (const each of [mirror, inward("gone")]) assert.match(await each.exits(1), /bucket gone: 1 versions are not deleted.*--allow-empty-source/);
    assert.match(await inward("misspelt").exits(2), /the source has no bucket misspelt/);
    assert.match(await mirror.exits(4, "--promote"), /--held-deletes/);
    assert.equal((await mirror.pass(0, "--allow-empty-source")).deleted, 1);
    await mirror.exits(0, "--promote");
    assert.deepEqual(await keysOf(site, "gone"), []);
    assert.deepEqual([await anonymousStatus(site, "gone/file"), await anonymousStatus(site, "kept/file")], [401, 200]);
  });

  await t.test("moving out, its files are deleted at the target too", async () => {
    await site.cli.run("rm", "kept/file");
    for (const bucket of ["gone", "kept"]) await site.cli.attempt("bucket", "delete", bucket);
    const mirror = new Mirror(site.scope, site, minio);
    for (const bucket of ["emptied", "other"]) await site.put(`${bucket}/file`, "x");
    await mirror.pass();
    await site.cli.run("rm", "emptied/file");

    assert.equal((await mirror.pass()).deleted, 1);
    await assert.rejects(s3.headObject({ Bucket: "emptied", Key: "file" }), { name: "NotFound" });
    // The bucket of the first test is not the mirror's.
    await s3.headObject({ Bucket: "kept", Key: "file" });
  });
});

test("a bucket that is deleted after a rehearsal is emptied and closed", async (t) => {
  const { minio, site } = await startSides(t);
  const mirror = new Mirror(site.scope, minio, site);
  await minio.s3.createBucket({ Bucket: "old" });
  await minio.s3.putObject({ Bucket: "old", Key: "file", Body: "x" });
  await minio.s3.putBucketPolicy({ Bucket: "old", Policy: publicPolicy("old") });
  await mirror.pass();
  await mirror.exits(0, "--promote");
  await minio.s3.deleteObject({ Bucket: "old", Key: "file" });
  await minio.s3.deleteBucket({ Bucket: "old" });

  assert.match(await mirror.exits(4), /bucket old was promoted/);
  assert.equal((await mirror.pass(0, "--overwrite", "--allow-empty-source")).deleted, 1);
  await mirror.exits(0, "--promote", "--prefer=source");
  assert.equal(await anonymousStatus(site, "old/file"), 401);
});

test("a private object whose overwrite is held is not published by the promotion", async (t) => {
  const { minio, inward } = await startSides(t);
  const report = { Bucket: "reports", Key: "report" };
  const mirror = inward("reports");
  await minio.s3.createBucket({ Bucket: "reports" });
  await minio.s3.putObject({ ...report, Body: "private draft" });
  await mirror.pass();
  await minio.s3.deleteObject(report);
  await mirror.exits(1);
  await minio.s3.putObject({ ...report, Body: "public final" });
  await minio.s3.putBucketPolicy({ Bucket: "reports", Policy: publicPolicy("reports") });

  await mirror.exits(1);
  assert.match(await mirror.exits(4, "--promote", "--held-deletes=apply"), /bucket reports would become public.*--loosen-settings/);
});
