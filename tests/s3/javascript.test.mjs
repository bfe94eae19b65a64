// The AWS SDK for JavaScript with its default settings, which verify the checksum of each download.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { lookup } from "node:dns";
import { Agent } from "node:http";
import { Readable } from "node:stream";
import { test } from "node:test";

import { GetObjectCommand, PutObjectCommand } from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { createPresignedPost } from "@aws-sdk/s3-presigned-post";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";

import { Cluster, DOMAIN } from "./harness/cluster.mjs";
import { answers, assertBytes, MIB, multipartEtag } from "./harness/objects.mjs";
import { digest, postForm, send } from "./harness/wire.mjs";

test("javascript", async (t) => {
  const cluster = await Cluster.start(t);
  const Bucket = await cluster.createBucket("javascript");
  const [s3, reader] = [cluster.sdk(0), cluster.sdk(1)];

  await t.test("a stream is stored with each checksum, and copied to another bucket", async () => {
    const [name, bytes] = [{ Bucket, Key: "stream" }, randomBytes(MIB + 1)];
    for (const ChecksumAlgorithm of [undefined, "CRC32C", "CRC64NVME", "SHA1", "SHA256"]) {
      await s3.putObject({ ...name, Body: Readable.from([bytes]), ContentLength: bytes.length, ChecksumAlgorithm });
      assert((await assertBytes(reader, name, bytes))[`Checksum${ChecksumAlgorithm ?? "CRC32"}`]);
    }
    const copy = { Bucket: await cluster.createBucket("javascript-copies"), Key: "copy" };
    await s3.copyObject({ ...copy, CopySource: `${Bucket}/stream` });
    assert.equal((await assertBytes(reader, copy, bytes)).ETag, `"${digest("md5", bytes)}"`);
  });

  await t.test("lib-storage uploads a stream of unknown length", async () => {
    const [name, parts] = [{ Bucket, Key: "parts" }, [randomBytes(5 * MIB), randomBytes(77)]];
    await new Upload({ client: s3, params: { ...name, Body: Readable.from(parts), ContentType: "video/mp4" } }).done();
    const { ETag, ContentType } = await assertBytes(reader, name, Buffer.concat(parts));
    assert.deepEqual([ETag, ContentType], [multipartEtag(parts), "video/mp4"]);
  });

  await t.test("presigned URLs carry metadata and response headers", async () => {
    const name = { Bucket, Key: "presigned ü+.html" };
    const put = await getSignedUrl(s3, new PutObjectCommand({ ...name, Metadata: { owner: "ann b" } }));
    await answers(send("PUT", put, { body: "meow", headers: { "content-type": "text/html" } }), "200");
    const get = await getSignedUrl(reader, new GetObjectCommand({ ...name, ResponseContentDisposition: "attachment" }));
    const { body, headers } = await answers(send("GET", get), "200");
    assert.deepEqual([body, headers["x-amz-meta-owner"], headers["content-disposition"]], ["meow", "ann b", "attachment"]);
    assert.match(headers["content-security-policy"], /sandbox/);
    assert.equal(headers["x-content-type-options"], "nosniff");
  });

  await t.test("a presigned POST is held to its policy", async () => {
    const policy = { Fields: { "x-amz-meta-owner": "ann" }, Conditions: [["content-length-range", 1, 4]] };
    const form = await createPresignedPost(s3, { Bucket, Key: `forms/\${filename}`, ...policy });
    await answers(postForm(form, "meow"), "204");
    await answers(postForm(form, "meoow"), "400 EntityTooLarge");
    for (const field of [{ key: "elsewhere" }, { "x-amz-meta-unlisted": "x" }]) {
      await answers(postForm({ ...form, fields: { ...form.fields, ...field } }, "woof"), "403 AccessDenied");
    }
    assert.deepEqual((await assertBytes(reader, { Bucket, Key: "forms/cat.txt" }, "meow")).Metadata, { owner: "ann" });
  });

  await t.test("a virtual host names the bucket, also for keys that look like native routes", async () => {
    const hosts = new Set();
    const httpAgent = new Agent({
      lookup(host, options, done) {
        hosts.add(host);
        lookup("127.0.0.1", options, done);
      },
    });
    const hosted = cluster.sdk(0, { endpoint: cluster.urls[0].replace("127.0.0.1", DOMAIN), requestHandler: { httpAgent } });
    for (const Key of ["metrics", "o/b/key"]) {
      await hosted.putObject({ Bucket, Key, Body: Key });
      await assertBytes(reader, { Bucket, Key }, Key);
    }
    assert.equal((await hosted.listObjectsV2({ Bucket, Prefix: "o/" })).KeyCount, 1);
    assert.deepEqual([...hosts], [`${Bucket}.${DOMAIN}`]);
  });
});
