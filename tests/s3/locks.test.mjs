// Object Lock: retention, its default, and legal holds.

import assert from "node:assert/strict";
import { test } from "node:test";

import { createPresignedPost } from "@aws-sdk/s3-presigned-post";

import { until } from "../harness/wait.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { answers, assertBytes, uploadParts } from "./harness/objects.mjs";
import { assertVersions, pathOf, putMarker, putVersion, versionOf } from "./harness/versions.mjs";
import { postForm } from "./harness/wire.mjs";

const Bucket = "locks";
const DAY_MS = 86_400_000;
const DENIED = { name: "AccessDenied" };
const BYPASS = { BypassGovernanceRetention: true };

const inDays = (days) => new Date(Date.now() + days * DAY_MS);
const lock = (ObjectLockMode, ObjectLockRetainUntilDate) => ({ ObjectLockMode, ObjectLockRetainUntilDate });
const retention = (Mode, RetainUntilDate) => ({ Retention: { Mode, RetainUntilDate } });

test("locks", async (t) => {
  const cluster = await Cluster.start(t, { nodes: 3 });
  const [admin, wire] = [cluster.sdk(0), cluster.wire(2)];
  const [credentials] = await Promise.all([
    cluster.createKey("locks-writer", "--verbs=read,list,create,replace,delete,history,purge"),
    admin.createBucket({ Bucket, ObjectLockEnabledForBucket: true }),
  ]);
  const writer = cluster.sdk(1, { credentials });

  await t.test("governance retention yields only to an admin key that asks to bypass it", async () => {
    const name = { Bucket, Key: "governed" };
    const version = await putVersion(writer, name, "meow", lock("GOVERNANCE", inDays(2)));
    const marker = await putMarker(writer, name);
    const shorter = retention("GOVERNANCE", inDays(1));
    for (const [s3, input] of [[writer, BYPASS], [admin, {}]]) {
      await assert.rejects(s3.deleteObject({ ...version, ...input }), { ...DENIED, message: /governance retention until/ });
      await assert.rejects(s3.putObjectRetention({ ...version, ...shorter, ...input }), DENIED);
    }
    await admin.putObjectRetention({ ...version, ...shorter, ...BYPASS });
    assert.deepEqual((await writer.getObjectRetention(version)).Retention, shorter.Retention);
    await admin.deleteObject({ ...version, ...BYPASS });
    await assertVersions(writer, name, [marker]);
  });

  await t.test("compliance retention can only be extended", async () => {
    const version = await putVersion(writer, { Bucket, Key: "compliant" }, "meow", lock("COMPLIANCE", inDays(2)));
    await assert.rejects(admin.deleteObject({ ...version, ...BYPASS }), DENIED);
    const { Errors } = await admin.deleteObjects({ Bucket, Delete: { Objects: [version] }, ...BYPASS });
    assert.equal(Errors[0].Code, DENIED.name);
    for (const weaker of [retention("COMPLIANCE", inDays(1)), retention("GOVERNANCE", inDays(3)), retention()]) {
      await assert.rejects(admin.putObjectRetention({ ...version, ...weaker, ...BYPASS }), DENIED);
    }
    const later = inDays(3);
    await writer.putObjectRetention({ ...version, ...retention("COMPLIANCE", later) });
    const { ObjectLockMode, ObjectLockRetainUntilDate } = await assertBytes(admin, version, "meow");
    assert.deepEqual([ObjectLockMode, ObjectLockRetainUntilDate], ["COMPLIANCE", later]);
  });

  await t.test("a legal hold stays until an admin key releases it", async () => {
    const name = { Bucket, Key: "held" };
    const [old, current] = [await putVersion(writer, name, "old"), await putVersion(writer, name, "new")];
    const hold = (s3, Status) => s3.putObjectLegalHold({ ...old, LegalHold: { Status } });
    await hold(writer, "ON");
    await assert.rejects(admin.deleteObject({ ...old, ...BYPASS }), { ...DENIED, message: /legal hold/ });
    await assert.rejects(hold(writer, "OFF"), DENIED);
    assert.equal((await admin.getObjectLegalHold(old)).LegalHold.Status, "ON");
    await hold(admin, "OFF");
    await writer.deleteObject(old);
    await assertVersions(admin, name, [current]);
  });

  await t.test("each kind of write takes a lock, and a copy inherits none", async () => {
    const [name, held] = [{ Bucket, Key: "writes" }, { ObjectLockLegalHoldStatus: "ON" }];
    const CopySource = pathOf(await putVersion(writer, name, "meow", held));
    const form = await createPresignedPost(writer, { ...name, Fields: { "x-amz-object-lock-legal-hold": "ON" } });
    const outputs = [
      await writer.copyObject({ ...name, CopySource, ...held }),
      await writer.completeMultipartUpload(await uploadParts(writer, { ...name, ...held }, ["meow"])),
      { VersionId: (await answers(postForm(form, "meow"), "204")).headers["x-amz-version-id"] },
    ];
    for (const output of outputs) await assert.rejects(writer.deleteObject(versionOf(name, output)), DENIED);
    for (const target of [name, { Bucket, Key: "unlocked" }]) {
      await writer.copyObject({ ...target, CopySource });
      assert.equal((await admin.headObject(target)).ObjectLockLegalHoldStatus, undefined);
    }
  });

  await t.test("a bad lock is refused and changes nothing", async () => {
    const name = { Bucket, Key: "refused" };
    const version = await putVersion(writer, name, "meow");
    for (const [mode, date, code] of [
      ["GOVERNANCE", inDays(-1), "InvalidArgument"],
      ["COMPLIANCE", new Date("2300-01-01"), "InvalidArgument"],
      ["STRICT", inDays(1), "MalformedXML"],
      ["GOVERNANCE", undefined, "MalformedXML"],
    ]) {
      await assert.rejects(putVersion(writer, name, "hiss", lock(mode, date)), { name: "InvalidArgument" });
      await assert.rejects(writer.putObjectRetention({ ...version, ...retention(mode, date) }), { name: code });
    }
    await assert.rejects(admin.getObjectRetention(name), { name: "NoSuchObjectLockConfiguration" });
    await assertVersions(admin, name, [version]);
    const suspension = admin.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Suspended" } });
    await assert.rejects(suspension, { name: "InvalidBucketState" });
  });

  await t.test("the default retention covers new versions, also native ones", async () => {
    const ObjectLockConfiguration = { ObjectLockEnabled: "Enabled", Rule: { DefaultRetention: { Mode: "GOVERNANCE", Days: 2 } } };
    await admin.putObjectLockConfiguration({ Bucket, ObjectLockConfiguration });
    assert.deepEqual((await writer.getObjectLockConfiguration({ Bucket })).ObjectLockConfiguration, ObjectLockConfiguration);
    await cluster.cli.put(`${Bucket}/default`, "meow");
    const { ObjectLockMode, ObjectLockRetainUntilDate, LastModified } = await writer.headObject({ Bucket, Key: "default" });
    assert.deepEqual([ObjectLockMode, Math.round((ObjectLockRetainUntilDate - LastModified) / DAY_MS)], ["GOVERNANCE", 2]);
  });

  await t.test("a version can be removed once its retention has ended", async () => {
    await cluster.setBucket(Bucket, '[lock]\nmode = "compliance"\nretain = "1s"');
    const version = await putVersion(writer, { Bucket, Key: "brief" }, "meow");
    const { RetainUntilDate } = (await writer.getObjectRetention(version)).Retention;
    await until("the version is removed", async () => (await wire.send("DELETE", pathOf(version))).outcome === "204");
    assert(Date.now() >= RetainUntilDate);
  });
});
