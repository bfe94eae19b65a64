// Only the verbs `history` and `purge` reach old versions.

import assert from "node:assert/strict";
import { test } from "node:test";

import { bearer } from "../harness/secured-node.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { answers, assertBytes, uploadParts } from "./harness/objects.mjs";
import { FORBIDDEN, rpc } from "./harness/rpc.mjs";
import { assertVersions, pathOf, putMarker, putVersion } from "./harness/versions.mjs";
import { send, Wire } from "./harness/wire.mjs";

const Bucket = "history";
const DENIED = { name: "AccessDenied" };

test("history-access", async (t) => {
  const cluster = await Cluster.start(t);
  const keyWith = (name, ...flags) => cluster.createKey(`history-${name}`, `--bucket=${Bucket}`, ...flags);
  const [plainKey, ...keys] = await Promise.all([
    keyWith("plain"),
    keyWith("reader", "--verbs=read,list,history"),
    keyWith("purger", "--verbs=purge"),
    keyWith("elsewhere", "--verbs=read,list,history,purge", "--prefix=bob/"),
  ]);
  await cluster.setBucket(Bucket, "versioning = true\npublic_read = true");
  const [plain, reader, purger, elsewhere] = [plainKey, ...keys].map((credentials) => cluster.sdk(1, { credentials }));
  const [admin, name] = [cluster.sdk(), { Bucket, Key: "cat" }];
  const [old, current] = [await putVersion(plain, name, "secret"), await putVersion(plain, name, "public")];

  await t.test("a key with the default verbs reads only the current version", async () => {
    await assertBytes(plain, current, "public");
    const upload = await uploadParts(plain, { Bucket, Key: "copy" }, []);
    // An unknown id gets the same answer, so nothing tells which versions exist.
    for (const version of [old, { ...name, VersionId: "null" }]) {
      const input = { ...version, ObjectAttributes: ["ETag"], Tagging: { TagSet: [] } };
      for (const call of ["getObject", "getObjectAttributes", "getObjectAcl", "getObjectTagging", "putObjectTagging", "getObjectRetention"]) {
        await assert.rejects(plain[call](input), DENIED, call);
      }
      await assert.rejects(plain.headObject(version), ({ $metadata }) => $metadata.httpStatusCode === 403);
      const CopySource = pathOf(version);
      for (const target of [name, upload]) await assert.rejects(plain.copyObject({ ...target, CopySource }), DENIED);
      await assert.rejects(plain.uploadPartCopy({ ...upload, PartNumber: 1, CopySource }), DENIED);
    }
    await assert.rejects(plain.listObjectVersions({ Bucket }), DENIED);
  });

  await t.test("public_read and presigned URLs of the current object reach no old version", async () => {
    const url = cluster.urls[2];
    await answers(send("GET", url + pathOf(current)), "200");
    await answers(send("GET", url + pathOf(old)), "403 AccessDenied");
    await answers(send("GET", `${url}/${Bucket}?versions`), "403 AccessDenied");
    assert.doesNotMatch((await send("GET", `${url}/o${pathOf(old)}`)).body, /secret/);
    await answers(send("GET", new Wire(url, plainKey).presign("GET", pathOf(old))), "403 AccessDenied");
    const presigned = cluster.wire(2).presign("GET", `/${Bucket}/cat`);
    await answers(send("GET", `${presigned}&versionId=${old.VersionId}`), "403 SignatureDoesNotMatch");
  });

  await t.test("history reads old versions within the key's prefix, also through a URL that names one", async () => {
    await assertVersions(reader, name, [current, old]);
    await assertBytes(reader, old, "secret");
    assert.equal((await send("GET", new Wire(cluster.urls[2], keys[0]).presign("GET", pathOf(old)))).body, "secret");
    await assert.rejects(elsewhere.getObject(old), DENIED);
    await assert.rejects(elsewhere.listObjectVersions({ Bucket }), DENIED);
  });

  await t.test("purge without delete does not remove the current version", async () => {
    const live = await putVersion(plain, { Bucket, Key: "live" }, "meow");
    await assert.rejects(purger.deleteObject(live), DENIED);
    assert.equal((await purger.deleteObjects({ Bucket, Delete: { Objects: [live] } })).Errors[0].Code, DENIED.name);
    for (const which of [{ version_id: live.VersionId }, { with_current: 1 }]) {
      await answers(rpc(cluster.urls[0], "Versions/Purge", { bucket: Bucket, key: live.Key, ...which }, bearer(keys[1].secretAccessKey)), FORBIDDEN);
    }
    await assertBytes(admin, live, "meow");
  });

  await t.test("delete only adds a marker, and only purge removes a version", async () => {
    const marker = await putMarker(plain, name);
    for (const s3 of [plain, reader, elsewhere]) {
      await assert.rejects(s3.deleteObject(marker), DENIED);
      const { Errors } = await s3.deleteObjects({ Bucket, Delete: { Objects: [old, current] } });
      assert.deepEqual(Errors.map(({ Code }) => Code), [DENIED.name, DENIED.name]);
    }
    await assertVersions(admin, name, [current, old, marker]);
    await purger.deleteObject(old);
    await assertVersions(admin, name, [current, marker]);
  });
});
