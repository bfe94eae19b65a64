// S3's versioning. Writes go to one node, and reads to another.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";

import { Cluster } from "./harness/cluster.mjs";
import { answers, assertAbsent, assertBytes, MIB, uploadParts } from "./harness/objects.mjs";
import { assertVersions, pathOf, putMarker, putVersion, versionIds, versionOf } from "./harness/versions.mjs";

test("versions", async (t) => {
  const cluster = await Cluster.start(t, { nodes: 3 });
  const [s3, reader, wire] = [cluster.sdk(0), cluster.sdk(1), cluster.wire(2)];
  const Bucket = await cluster.createBucket("versions");
  const setStatus = (Status) => s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status } });
  const early = { Bucket, Key: "early" };

  await t.test("an object from before versioning becomes the null version", async () => {
    assert.equal((await s3.putObject({ ...early, Body: "plain" })).VersionId, undefined);
    await setStatus("Enabled");
    assert.equal((await reader.getBucketVersioning({ Bucket })).Status, "Enabled");
    const [newer, original] = [await putVersion(s3, early, "numbered"), { ...early, VersionId: "null" }];
    await assertVersions(reader, early, [newer, original]);
    await assertBytes(reader, original, "plain");
    assert.equal((await assertBytes(reader, early, "numbered")).VersionId, newer.VersionId);
  });

  await t.test("a delete adds a marker, and removing the newest version uncovers the next", async () => {
    const name = { Bucket, Key: "marked" };
    const [first, second] = [await putVersion(s3, name, "1"), await putVersion(s3, name, "2")];
    const marker = await putMarker(s3, name);
    const { headers } = await answers(wire.send("GET", `/${Bucket}/marked`), "404 NoSuchKey");
    assert.deepEqual([headers["x-amz-delete-marker"], headers["x-amz-version-id"]], ["true", marker.VersionId]);
    await answers(wire.send("GET", pathOf(marker)), "405 MethodNotAllowed");
    assert.equal((await reader.listObjectsV2({ Bucket, Prefix: name.Key })).KeyCount, 0);
    assert.equal((await s3.deleteObject(marker)).DeleteMarker, true);
    assert.equal((await assertBytes(reader, name, "2")).VersionId, second.VersionId);
    await s3.deleteObject(second);
    await assertBytes(reader, name, "1");
    await s3.deleteObject(first);
    await assertAbsent(reader, name);
    await assertVersions(reader, name, []);
  });

  await t.test("concurrent puts through all nodes each keep a version", async () => {
    const [name, clients] = [{ Bucket, Key: "contended" }, [s3, reader, cluster.sdk(2)]];
    const versions = await Promise.all(Array.from({ length: 9 }, (_, n) => putVersion(clients[n % 3], name, `${n}`)));
    for (const [n, version] of versions.entries()) await assertBytes(reader, version, `${n}`);
  });

  await t.test("pages of any size list each version, marker and prefix once, in order", async () => {
    const expected = [];
    for (const Key of ["paged/a", "paged/b/1", "paged/b/2", "paged/c"]) {
      const name = { Bucket, Key };
      const written = [await putVersion(s3, name, "1"), await putMarker(s3, name), await putVersion(s3, name, "2")];
      const [last, marker, first] = written.reverse().map(({ VersionId }) => `${Key} ${VersionId}`);
      expected.push(`Version ${last} true`, `DeleteMarker ${marker} false`, `Version ${first} false`);
    }
    for (const size of [1, 2, 5, 12]) {
      assert.deepEqual(await listPages(wire, Bucket, { prefix: "paged/", "max-keys": size }), expected);
    }
    const folded = [...expected.slice(0, 3), "CommonPrefixes paged/b/", ...expected.slice(9)];
    assert.deepEqual(await listPages(wire, Bucket, { prefix: "paged/", delimiter: "/", "max-keys": 1 }), folded);
  });

  await t.test("a listing continues after a version that was removed meanwhile", async () => {
    const name = { Bucket, Key: "drained" };
    const [first, second] = [await putVersion(s3, name, "1"), await putVersion(s3, name, "2")];
    await s3.deleteObject(second);
    const { Versions } = await reader.listObjectVersions({ Bucket, Prefix: name.Key, KeyMarker: name.Key, VersionIdMarker: second.VersionId });
    assert.deepEqual(Versions.map(({ VersionId }) => VersionId), [first.VersionId]);
  });

  await t.test("an old version is tagged in place, and copied with its head and tags", async () => {
    const name = { Bucket, Key: "copied" };
    const old = await putVersion(s3, name, "old", { Metadata: { owner: "ann" } });
    const current = await putVersion(s3, name, "new");
    const [before, TagSet] = [await reader.listObjectVersions({ Bucket, Prefix: name.Key }), [{ Key: "a", Value: "b" }]];
    assert.equal((await s3.putObjectTagging({ ...old, Tagging: { TagSet } })).VersionId, old.VersionId);
    await s3.putObjectTagging({ ...name, Tagging: { TagSet: [{ Key: "c", Value: "d" }] } });
    assert.deepEqual((await reader.listObjectVersions({ Bucket, Prefix: name.Key })).Versions, before.Versions);
    for (const target of [{ Bucket, Key: "elsewhere" }, name]) {
      const output = await s3.copyObject({ ...target, CopySource: pathOf(old) });
      assert.equal(output.CopySourceVersionId, old.VersionId);
      const { Metadata, VersionId } = await assertBytes(reader, target, "old");
      assert.deepEqual([Metadata, VersionId], [{ owner: "ann" }, output.VersionId]);
      assert.deepEqual((await reader.getObjectTagging(target)).TagSet, TagSet);
    }
    assert.deepEqual((await versionIds(reader, name)).slice(1), [current.VersionId, old.VersionId]);
  });

  await t.test("large and multipart versions outlive their replacement", async () => {
    const [name, large, parts] = [{ Bucket, Key: "large" }, randomBytes(2 * MIB + 1), [randomBytes(5 * MIB), randomBytes(9)]];
    const single = await putVersion(s3, name, large);
    const output = await s3.completeMultipartUpload(await uploadParts(s3, name, parts));
    const multipart = versionOf(name, output);
    await putMarker(s3, name);
    await assertBytes(reader, single, large);
    const { Body } = await reader.getObject({ ...multipart, PartNumber: 2 });
    assert.deepEqual(Buffer.from(await Body.transformToByteArray()), parts[1]);
    await s3.copyObject({ ...name, CopySource: pathOf(multipart) });
    await s3.deleteObject(multipart);
    assert.equal((await assertBytes(reader, name, Buffer.concat(parts))).ETag, output.ETag);
  });

  await t.test("a malformed, unknown or foreign version id is refused and changes nothing", async () => {
    const name = { Bucket, Key: "guarded" };
    const [kept, removed] = [await putVersion(s3, name, "meow"), await putVersion(s3, name, "hiss")];
    await s3.deleteObject(removed);
    const foreign = await putVersion(s3, { Bucket, Key: "other" }, "purr");
    for (const VersionId of ["1", "NULL", `${kept.VersionId}x`]) {
      for (const method of ["GET", "DELETE"]) await answers(wire.send(method, pathOf({ ...name, VersionId })), "400 InvalidArgument");
    }
    for (const VersionId of ["null", removed.VersionId, foreign.VersionId]) {
      const [version, refusal] = [{ ...name, VersionId }, { name: "NoSuchVersion" }];
      await assert.rejects(s3.getObject(version), refusal);
      await assert.rejects(s3.deleteObjectTagging(version), refusal);
      await assert.rejects(s3.copyObject({ ...name, CopySource: pathOf(version) }), refusal);
      await answers(wire.send("DELETE", pathOf(version)), "204");
    }
    await answers(wire.send("PUT", pathOf(kept), { body: "hiss" }), "400 InvalidArgument");
    await assertVersions(reader, name, [kept]);
    await assertBytes(reader, foreign, "purr");
  });

  await t.test("while versioning is suspended, writes replace only the null version", async () => {
    await setStatus("Suspended");
    const [VersionId] = await versionIds(reader, early);
    const [numbered, replacement] = [{ ...early, VersionId }, await putVersion(s3, early, "suspended")];
    await assertVersions(reader, early, [replacement, numbered]);
    await assertBytes(reader, { ...early, VersionId: "null" }, "suspended");
    const marker = await putMarker(s3, early);
    assert.equal(marker.VersionId, "null");
    await assertVersions(reader, early, [numbered, marker]);
    await assertBytes(reader, numbered, "numbered");
  });

  await t.test("a bucket is not empty until its versions and markers are gone", async () => {
    const name = { Bucket: await cluster.setBucket("versions-emptied", "versioning = true"), Key: "cat" };
    for (const version of [await putVersion(s3, name, "meow"), await putMarker(s3, name)]) {
      await assert.rejects(s3.deleteBucket(name), { name: "BucketNotEmpty" });
      await s3.deleteObjects({ ...name, Delete: { Objects: [version] } });
    }
    await s3.deleteBucket(name);
  });
});

/** The SDK separates markers from versions, so this reads the XML. */
async function listPages(wire, Bucket, query) {
  const entries = [];
  const field = (xml, name) => xml.match(`<${name}>(.*?)</${name}>`)?.[1];
  for (let page = 0, markers = {}; page < 20; page++) {
    const { body } = await answers(wire.send("GET", `/${Bucket}?versions&${new URLSearchParams({ ...query, ...markers })}`), "200");
    const elements = [...body.matchAll(/<(Version|DeleteMarker|CommonPrefixes)>.*?<\/\1>/g)];
    assert(elements.length > 0 && elements.length <= query["max-keys"], body);
    for (const [xml, kind] of elements) {
      entries.push([kind, ...["Prefix", "Key", "VersionId", "IsLatest"].flatMap((name) => field(xml, name) ?? [])].join(" "));
    }
    if (field(body, "IsTruncated") === "false") return entries;
    markers = { "key-marker": field(body, "NextKeyMarker"), "version-id-marker": field(body, "NextVersionIdMarker") };
  }
  assert.fail("the listing does not end");
}
