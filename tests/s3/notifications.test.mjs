// S3's writes as events, its event JSON, and notification configurations as a view of the bucket's hooks.

import assert from "node:assert/strict";
import { test } from "node:test";

import { S3Schema } from "@aws-lambda-powertools/parser/schemas/s3";
import { createPresignedPost } from "@aws-sdk/s3-presigned-post";

import { Hook } from "../hooks/harness/hook.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { uploadParts } from "./harness/objects.mjs";
import { putVersion } from "./harness/versions.mjs";
import { postForm, send } from "./harness/wire.mjs";

const Bucket = "notifications";
const queue = (name, fields) => ({ Id: name, QueueArn: `arn:holdfast:sqs::${name}:webhook`, Events: ["s3:ObjectCreated:*"], ...fields });
const filter = (rules) => ({ Key: { FilterRules: Object.entries(rules).map(([Name, Value]) => ({ Name, Value })) } });
const BAD_QUEUES = {
  "an unknown hook": queue("absent"),
  "another bucket's hook": queue("s3-json"),
  "an event for reads": queue("first", { Events: ["s3:ObjectAccessed:*"] }),
  "only copies": queue("first", { Events: ["s3:ObjectCreated:Copy"] }),
  "an unknown filter": queue("first", { Filter: filter({ infix: "a" }) }),
};

test("notifications", async (t) => {
  const cluster = await Cluster.start(t);
  const [s3, reader] = [cluster.sdk(0), cluster.sdk(1)];
  await Promise.all([cluster.createBucket(Bucket), cluster.createBucket("s3-writes"), cluster.setBucket("s3-json", 'trash = "30d"\n[[expire]]\nprefix = "tmp/"\nafter = "1s"')]);
  const [writes, json, first, second] = await Promise.all([
    Hook.create(cluster, "s3-writes"),
    Hook.create(cluster, "s3-json", { flags: ["--format=s3"] }),
    ...["first", "second"].map((name) => Hook.create(cluster, name, { bucket: Bucket })),
  ]);
  const configure = (NotificationConfiguration) => s3.putBucketNotificationConfiguration({ Bucket, NotificationConfiguration });
  const shown = async () => (await reader.getBucketNotificationConfiguration({ Bucket })).QueueConfigurations ?? [];

  await t.test("every kind of write makes an event, but no part, tag or refusal", () => checkWrites(cluster, writes));
  await t.test("the format s3 is S3's event JSON", () => checkJson(cluster, json));

  const pictures = queue("first", { Id: "pictures", Filter: filter({ prefix: "in/", suffix: ".jpg" }) });
  await t.test("a configuration sets the filters of its hooks, and disables the others", async () => {
    assert.deepEqual((await shown()).map(({ QueueArn }) => QueueArn), ["first", "second"].map((name) => queue(name).QueueArn));
    await configure({ QueueConfigurations: [pictures] });
    for (const Key of ["out/a.jpg", "in/a.txt", "in/a.jpg", "in/a.jpg"]) await s3.putObject({ Bucket, Key, Body: "x" });
    await first.assertDelivers({ "in/a.jpg": "created replaced" });
    assert.equal((await second.status()).disabled, true);
  });

  await t.test("a bad configuration is refused, and the earlier one is returned as it was sent", async () => {
    for (const [title, bad] of Object.entries(BAD_QUEUES)) {
      await assert.rejects(configure({ QueueConfigurations: [queue("second"), bad] }), { name: "InvalidArgument" }, title);
    }
    await assert.rejects(configure({ EventBridgeConfiguration: {} }), { name: /InvalidArgument|NotImplemented/ });
    assert.deepEqual(await shown(), [pictures]);
  });

  await t.test("topics and functions name hooks too, and an empty configuration disables all", async () => {
    const Events = ["s3:ObjectRemoved:*"];
    await configure({
      TopicConfigurations: [{ TopicArn: "arn:minio:sqs::first:webhook", Events }],
      LambdaFunctionConfigurations: [{ LambdaFunctionArn: "arn:aws:lambda:us-east-1:000000000000:function:second", Events }],
    });
    await s3.deleteObject({ Bucket, Key: "in/a.jpg" });
    await first.assertDelivers({ "in/a.jpg": "created replaced deleted" });
    await second.assertDelivers({ "in/a.jpg": "deleted" });
    await configure({});
    assert.deepEqual(await shown(), []);
  });
});

async function checkWrites(cluster, hook) {
  const [s3, Bucket] = [cluster.sdk(), hook.bucket];
  await s3.putObject({ Bucket, Key: "put", Body: "meow" });
  await s3.putObjectTagging({ Bucket, Key: "put", Tagging: { TagSet: [{ Key: "a", Value: "b" }] } });
  await assert.rejects(s3.putObject({ Bucket, Key: "put", Body: "x", IfNoneMatch: "*" }), { name: "PreconditionFailed" });
  await s3.copyObject({ Bucket, Key: "copy", CopySource: `${Bucket}/put` });
  await postForm(await createPresignedPost(s3, { Bucket, Key: "form" }), "meow");
  await send("PUT", cluster.wire().presign("PUT", `/${Bucket}/presigned`));
  await s3.abortMultipartUpload(await uploadParts(s3, { Bucket, Key: "parts" }, ["aborted"]));
  const upload = await uploadParts(s3, { Bucket, Key: "parts" }, ["meow"]);
  const { ETag } = await s3.completeMultipartUpload(upload);
  await s3.completeMultipartUpload(upload);
  await s3.deleteObject({ Bucket, Key: "put" });
  await s3.deleteObjects({ Bucket, Delete: { Objects: [{ Key: "absent" }, { Key: "copy" }] } });

  const events = await hook.assertDelivers({ put: "created deleted", copy: "created deleted", form: "created", presigned: "created", parts: "created" });
  for (const { data } of events) assert.deepEqual([data.key, data.actor, data.object.headers], [data.key, `key:${cluster.admin.accessKeyId}`, {}]);
  assert.equal(`"${events.find(({ data }) => data.key === "parts").data.object.etag}"`, ETag);
}

async function checkJson(cluster, hook) {
  const [s3, name] = [cluster.sdk(), { Bucket: hook.bucket, Key: "my cats/a+b ü%.txt" }];
  const { ETag, VersionId } = await s3.putObject({ ...name, Body: "meow", ContentType: "text/plain" });
  await hook.delivered(1);
  const marker = await s3.deleteObject(name);
  const [put, removed] = (await hook.delivered(2)).map(({ Records: [record] }) => record);
  assert.deepEqual([put.eventSource, put.eventName, removed.eventName], ["aws:s3", "ObjectCreated:Put", "ObjectRemoved:DeleteMarkerCreated"]);
  assert.equal(removed.s3.object.versionId, marker.VersionId);
  const { key, size, eTag, versionId, contentType, sequencer } = put.s3.object;
  assert.deepEqual({ Bucket: put.s3.bucket.name, Key: decodeURIComponent(key.replaceAll("+", " ")) }, name);
  assert.deepEqual([size, `"${eTag}"`, versionId, contentType], [4, ETag, VersionId, "text/plain"]);
  assert(sequencer < removed.s3.object.sequencer);

  const purged = await putVersion(s3, { ...name, Key: "purged" }, "meow");
  await s3.deleteObject(purged);
  // Removing this one uncovers the marker, and creates none.
  const covering = await putVersion(s3, name, "purr");
  await s3.deleteObject(covering);
  await cluster.cli.put(`${hook.bucket}/native`, "meow");
  await cluster.cli.run("mv", `${hook.bucket}/native`, `${hook.bucket}/tmp/native`);
  const records = (await hook.delivered(10)).map((event) => S3Schema.parse(event).Records[0]);
  const idsOf = (kind) => records.filter(({ eventName }) => eventName === kind).map(({ s3 }) => s3.object.versionId).sort();
  const [, moved, expired] = (await s3.listObjectVersions({ Bucket: hook.bucket })).DeleteMarkers;
  assert.deepEqual(idsOf("ObjectRemoved:Delete"), [purged.VersionId, covering.VersionId].sort());
  assert.deepEqual(idsOf("ObjectRemoved:DeleteMarkerCreated"), [marker.VersionId, moved.VersionId].sort());
  assert.deepEqual(idsOf("LifecycleExpiration:DeleteMarkerCreated"), [expired.VersionId]);
  await hook.run("test");
  assert.equal(hook.receiver.events.at(-1).Event, "s3:TestEvent");
}
