// S3 and the native API share their objects and their port. The npm package verifies each read with BLAKE3.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { Cluster } from "./harness/cluster.mjs";
import { answers, assertBytes, MIB, uploadParts } from "./harness/objects.mjs";
import { send } from "./harness/wire.mjs";

test("native", async (t) => {
  const cluster = await Cluster.start(t);
  const [Bucket, s3, token] = ["native", cluster.sdk(1), cluster.admin.secretAccessKey];
  const store = new Store({ endpoints: cluster.urls, bucket: Bucket, token });
  const expires = new Date("2033-01-01");
  const head = { ContentType: "image/png", Metadata: { owner: "ann" }, CacheControl: "max-age=5" };
  const nativeHead = { contentType: "image/png", metadata: { owner: "ann" }, cacheControl: "max-age=5" };
  const http = (method, path, body) =>
    answers(send(method, cluster.urls[2] + path, { body, headers: { authorization: `Bearer ${token}` } }), "200");

  async function assertNative(key, bytes) {
    const response = await store.get(key);
    assert(bytes.equals(Buffer.from(await response.arrayBuffer())));
    const { contentType, metadata, cacheControl } = response.info;
    assert.deepEqual({ contentType, metadata: { ...metadata }, cacheControl }, nativeHead);
  }

  for (const size of [5, 2 * MIB + 1]) {
    await t.test(`${size} bytes cross in both directions`, async () => {
      const bytes = randomBytes(size);
      await store.put("from-npm", bytes, nativeHead);
      const { ContentType, Metadata, CacheControl, ETag } = await assertBytes(s3, { Bucket, Key: "from-npm" }, bytes);
      assert.deepEqual({ ContentType, Metadata, CacheControl }, head);
      assert.match(ETag, /^"[0-9a-f]{32}-1"$/);
      await s3.putObject({ Bucket, Key: "from-s3", Body: bytes, ...head, Expires: expires });
      assert.equal((await s3.headObject({ Bucket, Key: "from-s3" })).ExpiresString, expires.toUTCString());
      await assertNative("from-s3", bytes);
    });
  }

  await t.test("tagging a multipart object keeps its bytes, head, time and ETag", async () => {
    const [name, parts] = [{ Bucket, Key: "tagged" }, [randomBytes(5 * MIB + 1), randomBytes(9)]];
    const { ETag } = await s3.completeMultipartUpload(await uploadParts(s3, { ...name, ...head }, parts));
    const TagSet = [{ Key: "animal", Value: "cat" }];
    const { modified } = await store.head(name.Key);
    await s3.putObjectTagging({ ...name, Tagging: { TagSet } });
    assert.deepEqual((await store.head(name.Key)).modified, modified);
    assert.deepEqual((await s3.getObjectTagging(name)).TagSet, TagSet);
    assert.equal((await assertBytes(s3, name, Buffer.concat(parts))).ETag, ETag);
    await assertNative(name.Key, Buffer.concat(parts));
  });

  await t.test("no native response contains an S3 attribute", async () => {
    await s3.putObject({ Bucket, Key: "hidden", Body: "meow", Tagging: "a=b" });
    const seen = [await http("GET", `/o/${Bucket}/hidden`), await http("GET", `/o/${Bucket}`)];
    seen.push(await cluster.cli.run("stat", `${Bucket}/hidden`, "--json"));
    // The package drops unknown headers, so look at the messages themselves.
    async function recordingFetch(...args) {
      const response = await fetch(...args);
      seen.push(await response.clone().text());
      return response;
    }
    const recorded = new Store({ endpoints: cluster.urls, bucket: Bucket, token, fetch: recordingFetch });
    await (await recorded.get("hidden")).text();
    await recorded.head("hidden");
    await recorded.getMany(["hidden"]);
    await recorded.copy("hidden", "copied");
    for await (const info of recorded.list("")) seen.push(info);
    assert.doesNotMatch(JSON.stringify(seen), /s3:(etag|checksum|tags|part)/);
  });

  await t.test("buckets named o, metrics and b work beside the native routes", async () => {
    for (const Bucket of ["o", "metrics", "b"]) {
      await http("PUT", `/o/${Bucket}/x/native`, "meow");
      await assertBytes(s3, { Bucket, Key: "x/native" }, "meow");
      await s3.putObject({ Bucket, Key: "x/s3", Body: "purr" });
      assert.equal((await http("GET", `/o/${Bucket}/x/s3`)).body, "purr");
      assert.equal((await send("GET", cluster.wire().presign("GET", `/${Bucket}/x/s3`))).body, "purr");
      assert.match((await cluster.wire().send("GET", `/${Bucket}`)).body, /<Key>x\/native<.*<Key>x\/s3</);
    }
    assert.match((await http("GET", "/metrics")).body, /holdfast_requests_total/);
    for (const path of ["/healthz", "/readyz"]) await http("GET", path);
  });
});
