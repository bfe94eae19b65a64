// A feature that Holdfast lacks gets S3's error, never a silent success.

import assert from "node:assert/strict";
import { test } from "node:test";

import { createPresignedPost } from "@aws-sdk/s3-presigned-post";

import { Cluster } from "./harness/cluster.mjs";
import { answers, assertAbsent, assertBytes } from "./harness/objects.mjs";
import { postForm, send } from "./harness/wire.mjs";

const NO_ACLS = "AccessControlListNotSupported";
const HEADERS = [
  // This bucket has no object_acls.
  ["x-amz-acl", "public-read", `400 ${NO_ACLS}`],
  ["x-amz-meta-snowball-auto-extract", "true"],
  ["x-amz-grant-read", "id=ann", `400 ${NO_ACLS}`],
  ["x-amz-storage-class", "GLACIER", "400 InvalidStorageClass"],
  ["x-amz-server-side-encryption", "AES256"],
  ["x-amz-server-side-encryption-customer-algorithm", "AES256"],
  // This bucket has no Object Lock.
  ["x-amz-object-lock-legal-hold", "ON", "400 InvalidRequest"],
  ["x-amz-object-lock-mode", "COMPLIANCE", "400 InvalidArgument"],
  ["x-amz-website-redirect-location", "/other"],
];
const CALLS = [
  ["putBucketAcl", { ACL: "authenticated-read" }, NO_ACLS],
  ["putObjectAcl", { ACL: "authenticated-read" }, NO_ACLS],
  ["putBucketVersioning", { VersioningConfiguration: { Status: "Enabled", MFADelete: "Enabled" } }],
  ["putBucketEncryption", { ServerSideEncryptionConfiguration: { Rules: [{ BucketKeyEnabled: true }] } }],
  ["putBucketPolicy", { Policy: "{}" }, "MalformedPolicy"],
  ["putObject", { Body: "more", WriteOffsetBytes: 4 }],
  ["renameObject", { RenameSource: "other" }],
];

test("unsupported", async (t) => {
  const cluster = await Cluster.start(t);
  const [s3, wire, Bucket] = [cluster.sdk(), cluster.wire(), await cluster.createBucket("unsupported")];
  const kept = { Bucket, Key: "kept" };
  await s3.putObject({ ...kept, Body: "meow", ACL: "private", StorageClass: "STANDARD" });

  for (const [Key, value, outcome = "501 NotImplemented"] of HEADERS) {
    await t.test(`${Key} in each kind of write`, async () => {
      const [path, headers] = [`/${Bucket}/${Key}`, { [Key]: value }];
      await answers(wire.send("PUT", path, { headers }), outcome);
      await answers(wire.send("PUT", path, { headers: { ...headers, "x-amz-copy-source": `${Bucket}/kept` } }), outcome);
      await answers(wire.send("POST", `${path}?uploads`, { headers }), outcome);
      await answers(send("PUT", wire.presign("PUT", `${path}?${new URLSearchParams(headers)}`)), outcome);
      const Fields = Key === "x-amz-acl" ? { acl: value } : headers;
      await answers(postForm(await createPresignedPost(s3, { Bucket, Key, Fields }), "meow"), outcome);
      await assertAbsent(s3, { Bucket, Key });
    });
  }

  await t.test("a subresource with a value never falls back to a plain delete or put", async () => {
    const name = { Bucket, Key: "subresource" };
    await Promise.all([s3.putObject({ ...name, Body: "meow" }), cluster.createBucket("empty")]);
    for (const query of ["acl=1", "ACL=true", "retention=1", "legal-hold", "uploads=1", "versioning=1", "VersionId=x"]) {
      for (const path of [`/${Bucket}/${name.Key}`, "/empty"]) await answers(wire.send("DELETE", `${path}?${query}`), "501 NotImplemented");
    }
    for (const query of ["policy=1", "restore=1", "attributes=1"]) {
      for (const headers of [{}, { "x-amz-copy-source": `${Bucket}/kept` }]) {
        await answers(wire.send("PUT", `/${Bucket}/${name.Key}?${query}`, { headers }), "501 NotImplemented");
      }
    }
    await assertBytes(s3, name, "meow");
    await s3.headBucket({ Bucket: "empty" });
  });

  await t.test("the parameter x-id chooses no call", async () => {
    await answers(wire.send("DELETE", `/${Bucket}/kept?tagging&x-id=DeleteObject`), "204");
    await answers(wire.send("GET", `/${Bucket}/kept?x-id=Unknown`), "200");
    await assertBytes(s3, kept, "meow");
  });

  await t.test("tags in CreateBucket", async () => {
    const CreateBucketConfiguration = { Tags: [{ Key: "team", Value: "web" }] };
    await assert.rejects(s3.createBucket({ Bucket: "tagged", CreateBucketConfiguration }), { name: "UnsupportedArgument" });
    await assert.rejects(s3.headBucket({ Bucket: "tagged" }), { name: "NotFound" });
  });

  await t.test("a completion with a checksum of an unknown algorithm", async () => {
    const name = { Bucket, Key: "summed" };
    const { UploadId } = await s3.createMultipartUpload(name);
    const { ETag } = await s3.uploadPart({ ...name, UploadId, PartNumber: 1, Body: "meow" });
    const complete = (ofPart, ofObject) =>
      s3.completeMultipartUpload({ ...name, UploadId, MultipartUpload: { Parts: [{ PartNumber: 1, ETag, ...ofPart }] }, ...ofObject });
    await assert.rejects(complete({ ChecksumSHA512: "AAAA" }, {}), { name: "InvalidRequest", message: /SHA512/ });
    await assert.rejects(complete({}, { ChecksumXXHASH64: "AAAA" }), { name: "InvalidRequest", message: /XXHASH64/ });
    await assertAbsent(s3, name);
  });

  await t.test("MinIO's extensions, as headers and as parameters", async () => {
    for (const [method, rest, name] of [
      ["DELETE", "/ke", "x-minio-force-delete"],
      ["GET", "/kept", "x-minio-extract"],
      ["GET", "", "x-minio-extract"],
      ["PUT", "/dated", "X-Minio-Source-Mtime"],
    ]) {
      await answers(wire.send(method, `/${Bucket}${rest}`, { headers: { [name.toLowerCase()]: "true" } }), "501 NotImplemented");
      await answers(send(method, wire.presign(method, `/${Bucket}${rest}?${name}=true`)), "501 NotImplemented");
    }
    await answers(wire.send("DELETE", `/${Bucket}`, { headers: { "x-minio-force-delete": "true" } }), "409 BucketNotEmpty");
    await answers(wire.send("DELETE", `/${Bucket}/ke`, { headers: { "x-minio-force-delete": "false" } }), "204");
    await assertBytes(s3, kept, "meow");
  });

  for (const [call, input, name = "NotImplemented"] of CALLS) {
    await t.test(`${call} with ${Object.keys(input).at(-1)}`, async () => {
      await assert.rejects(s3[call]({ ...kept, ...input }), { name });
      await assertBytes(s3, kept, "meow");
    });
  }
});
