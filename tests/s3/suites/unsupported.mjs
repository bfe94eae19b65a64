// A feature that Holdfast lacks gets S3's error, never a silent success.

import assert from "node:assert/strict";

import { createPresignedPost } from "@aws-sdk/s3-presigned-post";

import { answers, assertAbsent, assertBytes } from "../harness/objects.mjs";
import { postForm, send } from "../harness/wire.mjs";

const NO_ACLS = "AccessControlListNotSupported";
const HEADERS = [
  ["x-amz-acl", "public-read", `400 ${NO_ACLS}`],
  ["x-amz-grant-read", "id=ann", `400 ${NO_ACLS}`],
  ["x-amz-storage-class", "GLACIER", "400 InvalidStorageClass"],
  ["x-amz-server-side-encryption", "AES256"],
  ["x-amz-server-side-encryption-customer-algorithm", "AES256"],
  ["x-amz-object-lock-mode", "COMPLIANCE"],
  ["x-amz-object-lock-legal-hold", "ON"],
  ["x-amz-website-redirect-location", "/other"],
];
const CALLS = [
  ["putBucketAcl", { ACL: "public-read" }, NO_ACLS],
  ["putObjectAcl", { ACL: "private" }],
  ["putBucketVersioning", { VersioningConfiguration: { Status: "Enabled" } }],
  ["putBucketEncryption", { ServerSideEncryptionConfiguration: { Rules: [{ BucketKeyEnabled: true }] } }],
  ["putBucketLifecycleConfiguration", { LifecycleConfiguration: { Rules: [{ Status: "Enabled", Expiration: { Days: 1 } }] } }],
  ["putBucketPolicy", { Policy: "{}" }],
  ["putObjectLockConfiguration", { ObjectLockConfiguration: { ObjectLockEnabled: "Enabled" } }],
  ["putObjectRetention", { Retention: { Mode: "COMPLIANCE" } }],
  ["putObjectLegalHold", { LegalHold: { Status: "ON" } }],
  ["createBucket", { Bucket: "locked", ObjectLockEnabledForBucket: true }],
  ["putObject", { Body: "more", WriteOffsetBytes: 4 }],
  ["renameObject", { RenameSource: "other" }],
  ["getObject", { VersionId: "1" }, "InvalidArgument"],
  ["deleteObject", { VersionId: "1" }, "InvalidArgument"],
];

export async function suite(t, cluster) {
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

  for (const [call, input, name = "NotImplemented"] of CALLS) {
    await t.test(`${call} with ${Object.keys(input).at(-1)}`, async () => {
      await assert.rejects(s3[call]({ ...kept, ...input }), { name });
      await assertBytes(s3, kept, "meow");
    });
  }
}
