// What a mirror does with the objects of a real MinIO that are locked, encrypted, hidden, in parts or corrupt.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { MIB } from "../harness/server.mjs";
import { within } from "../harness/wait.mjs";
import { answers } from "../s3/harness/objects.mjs";
import { assertLeavesBehind, mirrorPolicyWithout, startSides } from "./minio-sides.mjs";
import { startProxy } from "./s3-store.mjs";
import { content, history, keysOf, Mirror, s3Side, UNCHANGED } from "./sites.mjs";

const RETAINED = { ObjectLockMode: "COMPLIANCE", ObjectLockRetainUntilDate: new Date("2099-01-01") };
const HELD = { ObjectLockLegalHoldStatus: "ON" };

const put = ({ s3 }, Bucket, Key, more) => s3.putObject({ Bucket, Key, Body: Key, ContentType: "text/plain", ChecksumAlgorithm: "CRC32", ...more });

test("the objects of a MinIO", { concurrency: 5 }, async (t) => {
  const { store, minio, site, inward, outward, sideOf } = await startSides(t, { MINIO_KMS_SECRET_KEY: `test:${randomBytes(32).toString("base64")}` });
  const subtests = [];
  const subtest = (name, body) => subtests.push(t.test(name, body));
  const assertSame = async (object) => assert.deepEqual(await content(site, object), await content(minio, object));

  for (const { skip, actions, objects } of [
    { skip: "tags", actions: ["s3:GetObjectTagging"], objects: { tagged: { Tagging: "a=b" } } },
    { skip: "locks", actions: ["s3:GetObjectRetention", "s3:GetObjectLegalHold"], objects: { held: HELD, retained: RETAINED } },
  ]) {
    subtest(`${skip} that the key cannot read fail the pass, and once skipped are not equal until they are compared`, async () => {
      const Bucket = `unread-${skip}`;
      await minio.s3.createBucket({ Bucket, ObjectLockEnabledForBucket: true });
      for (const [key, more] of Object.entries(objects)) await put(minio, Bucket, key, more);
      const blind = inward(Bucket, await sideOf(`no-${skip}`, mirrorPolicyWithout(...actions)));
      assert.match(await blind.exits(1), new RegExp(`cannot be read \\(HTTP 403\\).*--skip ${skip}`));
      assert.deepEqual(await keysOf(site, Bucket), []);

      const skipped = [new RegExp(`the ${skip} that a pass with --skip could not read`)];
      await assertLeavesBehind(blind, skipped, `--skip=${skip}`);
      assert.deepEqual(await keysOf(site, Bucket), Object.keys(objects));
      await assertLeavesBehind(blind, skipped);
      await blind.exits(1, "--compare-tags");
      const sighted = inward(Bucket);
      await assertLeavesBehind(sighted, skipped);
      assert.match(await sighted.exits(0, "--promote", "--dry-run"), skipped[0]);

      assert.equal((await sighted.pass(0, "--compare-tags")).equal, true);
      assert.deepEqual(await history(site, Bucket), await history(minio, Bucket));
      assert.deepEqual(await sighted.pass(), UNCHANGED);
    });
  }

  subtest("locks go out, and a hold that is placed or released later follows", async () => {
    const Bucket = "locks-out";
    await site.s3.createBucket({ Bucket, ObjectLockEnabledForBucket: true });
    const objects = { held: HELD, plain: {}, retained: RETAINED };
    for (const [key, more] of Object.entries(objects)) await put(site, Bucket, key, more);
    const assertFollowed = async () => {
      assert.equal((await outward(Bucket).pass()).equal, true);
      for (const Key of Object.keys(objects)) await assertSame({ Bucket, Key });
    };
    await assertFollowed();
    assert.deepEqual((await content(minio, { Bucket, Key: "retained" })).lock, [...Object.values(RETAINED), false]);

    await site.s3.putObjectLegalHold({ Bucket, Key: "held", LegalHold: { Status: "OFF" } });
    await site.s3.putObjectLegalHold({ Bucket, Key: "plain", LegalHold: { Status: "ON" } });
    await site.s3.putObjectRetention({ Bucket, Key: "retained", Retention: { Mode: "COMPLIANCE", RetainUntilDate: new Date("2100-01-01") } });
    await assertFollowed();
    // A second version would leave the first one under its hold.
    assert.equal((await minio.s3.listObjectVersions({ Bucket, Prefix: "held" })).Versions.length, 1);
    assert.deepEqual(await outward(Bucket).pass(), UNCHANGED);
  });

  subtest("settings and a shortened retention that stay out of an S3 target are listed", async () => {
    const Bucket = "shortened";
    const retain = (year) => ({ Mode: "GOVERNANCE", RetainUntilDate: new Date(`${year}-01-01`) });
    await site.s3.createBucket({ Bucket, ObjectLockEnabledForBucket: true });
    await put(site, Bucket, "retained");
    await site.s3.putObjectRetention({ Bucket, Key: "retained", Retention: retain(2099) });
    assert.equal((await outward(Bucket).pass()).equal, true);
    await site.s3.putObjectRetention({ Bucket, Key: "retained", Retention: retain(2098), BypassGovernanceRetention: true });
    const Rule = { DefaultRetention: { Mode: "GOVERNANCE", Days: 1 } };
    await site.s3.putObjectLockConfiguration({ Bucket, ObjectLockConfiguration: { ObjectLockEnabled: "Enabled", Rule } });
    await assertLeavesBehind(outward(Bucket), [/the earlier end of the retention of 1 object/, /its default retention: an S3 target/]);
  });

  subtest("a key with a leading slash does not overwrite its twin at MinIO", async () => {
    const Bucket = "twins";
    await site.s3.createBucket({ Bucket });
    for (const key of ["twin", "/twin"]) await site.s3.putObject({ Bucket, Key: key, Body: key });
    const mirror = new Mirror(site.scope, site, await startProxy(site.scope, minio, () => "fronted"), `--bucket=${Bucket}`);
    for (const flags of [["--dry-run"], []]) assert.match(await mirror.exits(1, ...flags), /twins\/\/twin.*without its leading slash/);
    await assertSame({ Bucket, Key: "twin" });
  });

  subtest("a locked object fails at a target bucket without Object Lock, unless its lock is left behind", async () => {
    const Bucket = "no-lock";
    await Promise.all([site.s3.createBucket({ Bucket, ObjectLockEnabledForBucket: true }), minio.s3.createBucket({ Bucket })]);
    await Promise.all([put(site, Bucket, "retained", RETAINED), put(site, Bucket, "plain")]);
    const mirror = outward(Bucket);
    assert.match(await mirror.exits(1), /no-lock\/retained.*Object Lock.*--skip locks/);
    await assertSame({ Bucket, Key: "plain" });
    await assert.rejects(minio.s3.headObject({ Bucket, Key: "retained" }), { name: "NotFound" });
    await assertLeavesBehind(mirror, [/the locks of 1 object/], "--skip=locks");
    assert.deepEqual((await content(minio, { Bucket, Key: "retained" })).lock, [undefined, undefined, false]);
    await mirror.exits(1);
  });

  subtest("encrypted objects arrive at a plain node with a warning, which the promotion repeats", async () => {
    const Bucket = "encrypted";
    const warning = /the source encrypts its objects at rest, and the target does not/;
    const mirror = inward(Bucket);
    await minio.s3.createBucket({ Bucket });
    await put(minio, Bucket, "plain");
    assert.doesNotMatch(await mirror.exits(0), warning);
    await put(minio, Bucket, "secret", { ServerSideEncryption: "AES256" });
    assert.match(await mirror.exits(0), warning);
    await assertSame({ Bucket, Key: "secret" });
    await mirror.pass();
    assert.match(await mirror.exits(0, "--promote"), warning);
  });

  subtest("a key that MinIO hides is warned of, arrives with --more-keys, and stays without it", async () => {
    const Bucket = "hidden";
    const mirror = inward(Bucket);
    await minio.s3.createBucket({ Bucket });
    await minio.s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Enabled" } });
    for (const key of ["a", "a/b"]) await put(minio, Bucket, key);
    assert.match(await mirror.exits(0), /does not list a key such as a\/b.*--more-keys/);
    assert.deepEqual(await keysOf(site, Bucket), ["a"]);

    const moreKeys = `--more-keys=${await site.cli.file("hidden/a\nhidden/a/b\nhidden/absent\n")}`;
    assert.match(await mirror.exits(0, moreKeys), /hidden\/absent: .*no such object/);
    await assertSame({ Bucket, Key: "a/b" });
    await put(minio, Bucket, "a/b", { Body: "second" });
    assert.equal((await mirror.pass(0, moreKeys)).copied, 1);
    await assertSame({ Bucket, Key: "a/b" });
    const copied = await history(site, Bucket);
    assert.deepEqual(copied.map(([key]) => key), ["a", "a/b", "a/b"]);

    assert.deepEqual(await mirror.pass(), UNCHANGED);
    assert.deepEqual(await history(site, Bucket), copied);

    await minio.s3.deleteObject({ Bucket, Key: "a/b" });
    assert.equal((await mirror.pass()).deleted, 0);
    assert.deepEqual(await keysOf(site, Bucket), ["a"]);
    assert.equal((await history(site, Bucket)).length, copied.length + 1);
    assert.deepEqual(await mirror.pass(), UNCHANGED);
  });

  subtest("--compare-tags finds a head that has changed while the ETag and time have not", async () => {
    const object = { Bucket: "retyped", Key: "k" };
    const write = async (headers) => {
      const dated = { ...headers, "x-minio-source-mtime": "2020-01-01T00:00:00Z" };
      await answers(store.wire().send("PUT", "/retyped/k", { body: "same", headers: dated }), "200");
    };
    const mirror = inward("retyped");
    await minio.s3.createBucket({ Bucket: "retyped" });
    await write({ "content-type": "text/plain" });
    await mirror.pass();
    await write({ "content-type": "text/csv", "cache-control": "no-store", "x-amz-meta-owner": "ann" });
    assert.equal((await mirror.pass(0, "--compare-tags")).copied, 1);
    await assertSame(object);
    assert.deepEqual(await mirror.pass(0, "--compare-tags"), UNCHANGED);
  });

  subtest("a proxy's 404 does not pass for a bucket without versions", async () => {
    const Bucket = "misrouted";
    await minio.s3.createBucket({ Bucket, ObjectLockEnabledForBucket: true });
    for (const Body of ["one", "two"]) await put(minio, Bucket, "k", { Body });
    let isMisrouted = false;
    const mirror = inward(Bucket, await startProxy(site.scope, minio, (_method, _key, query) => isMisrouted && /[?&]versioning\b/.test(query) && "blocked"));
    await mirror.pass();
    isMisrouted = true;
    assert.match(await mirror.exits(1, "--skip=settings"), /may be a proxy's/);
    assert.deepEqual(await history(site, Bucket), await history(minio, Bucket));
  });

  subtest("parts and checksums are described as at the source", async () => {
    const Bucket = "parts";
    await minio.s3.createBucket({ Bucket });
    await put(minio, Bucket, "whole", { ChecksumAlgorithm: "SHA256" });
    const sizes = [5 * MIB + 1, 6 * MIB, 3];
    await putCheckedParts(minio, { Bucket, Key: "uneven" }, sizes);
    await inward(Bucket).pass();
    const describe = async ({ s3 }, request) => {
      const { ContentLength, ETag, PartsCount, ChecksumCRC32, ChecksumSHA256 } = await s3.headObject({ Bucket, ChecksumMode: "ENABLED", ...request });
      return { ContentLength, ETag, PartsCount, checksum: ChecksumCRC32 ?? ChecksumSHA256 };
    };
    const parts = sizes.map((_, at) => ({ Key: "uneven", PartNumber: at + 1 }));
    for (const request of [{ Key: "whole" }, { Key: "uneven" }, ...parts]) {
      const wanted = await describe(minio, request);
      assert(wanted.checksum, JSON.stringify(request));
      assert.deepEqual(await describe(site, request), wanted);
    }
    for (const request of [{ Key: "whole", PartNumber: 1 }, ...parts]) await assertSame({ Bucket, ...request });
  });

  subtest("a secret may have a colon", async () => {
    await store.run("mc mb s/colon; mc admin user add s colon with:a:colon; mc admin policy attach s consoleAdmin --user colon");
    await put(minio, "colon", "cat");
    assert.equal((await inward("colon", s3Side(site.scope, store.url, "colon", "with:a:colon")).pass()).copied, 1);
  });

  subtest("a corrupt object is named at once, and the others are copied", async () => {
    const Bucket = "corrupt";
    await minio.s3.createBucket({ Bucket });
    await Promise.all([put(minio, Bucket, "rotten", { Body: randomBytes(MIB) }), put(minio, Bucket, "sound")]);
    const folder = join(store.scope.folder, "data", Bucket, "rotten");
    const part = readdirSync(folder, { recursive: true }).find((name) => name.endsWith("part.1"));
    writeFileSync(join(folder, part), Buffer.alloc(100), { flag: "r+" });
    // MinIO asks for a pause of 60 s before each retry.
    assert.match(await within(50_000, "the pass", inward(Bucket).exits(1)), /corrupt\/rotten: .*may be corrupt/);
    assert.deepEqual(await keysOf(site, Bucket), ["sound"]);
  });

  subtest("a dry run reports the key that a pass would refuse", async () => {
    await minio.s3.createBucket({ Bucket: "icons" });
    for (const key of ["Icon\r", "fine"]) await put(minio, "icons", key);
    const output = await inward("icons").exits(1, "--dry-run");
    assert.match(output, /icons\/Icon.*control character/);
    assert.deepEqual(output.match(/would copy \S+/g), ["would copy icons/fine"]);
  });

  await Promise.all(subtests);
});

async function putCheckedParts({ s3 }, object, sizes) {
  const { UploadId } = await s3.createMultipartUpload({ ...object, ContentType: "video/mp4", ChecksumAlgorithm: "CRC32" });
  const upload = async (size, at) => {
    const PartNumber = at + 1;
    const { ETag, ChecksumCRC32 } = await s3.uploadPart({ ...object, UploadId, PartNumber, Body: randomBytes(size), ChecksumAlgorithm: "CRC32" });
    return { PartNumber, ETag, ChecksumCRC32 };
  };
  await s3.completeMultipartUpload({ ...object, UploadId, MultipartUpload: { Parts: await Promise.all(sizes.map(upload)) } });
}
