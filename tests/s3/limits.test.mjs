// Parts count towards a quota, and a presigned request grants no more and no longer than it says.

import assert from "node:assert/strict";
import { test } from "node:test";

import { createPresignedPost } from "@aws-sdk/s3-presigned-post";

import { startNginx } from "../harness/nginx.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { addPart, answers, assertAbsent, MIB, uploadParts } from "./harness/objects.mjs";
import { begin, postForm, send, Wire } from "./harness/wire.mjs";

const Bucket = "limits";

test("limits", async (t) => {
  const cluster = await Cluster.start(t, { nodes: 3 });
  const s3 = cluster.sdk();
  await cluster.cli.run("bucket", "set", Bucket, await cluster.cli.file('quota = "12Mi"'));
  const json = async (...args) => JSON.parse(await cluster.cli.run(...args, "--json"));

  await t.test("parts count towards the quota until they are completed or aborted", async () => {
    const part = Buffer.alloc(6 * MIB);
    const first = await uploadParts(s3, { Bucket, Key: "first" }, [part]);
    const second = await uploadParts(cluster.sdk(1), { Bucket, Key: "second" }, [part]);
    await addPart(s3, first, 1, part);
    for (const body of [part, "x"]) await assert.rejects(addPart(cluster.sdk(2), second, 2, body), { name: "QuotaExceeded" });
    await assert.rejects(s3.putObject({ Bucket, Key: "small", Body: "x" }), { name: "QuotaExceeded" });

    const listed = await json("upload", "list", `${Bucket}/s`);
    assert.deepEqual(listed.map(({ id, bytes, multipart }) => [id, bytes, multipart]), [[second.UploadId, 6 * MIB, true]]);
    await json("upload", "abort", Bucket, "--id", second.UploadId);
    await assert.rejects(s3.listParts(second), { name: "NoSuchUpload" });
    await addPart(s3, first, 2, part);
    await s3.completeMultipartUpload(first);
    const { bytes, upload_bytes } = await json("du", Bucket);
    assert.deepEqual([bytes, upload_bytes], [12 * MIB, 0]);
    await s3.deleteObject(first);
  });

  await t.test("a shared cache does not keep what a presigned URL has read", async (t) => {
    const [scope, port, credentials] = [Scope.of(t), await freePort(), await cluster.createKey("cached")];
    await startNginx(scope, scope.folder, `proxy_cache_path cache keys_zone=objects:1m;
      server { listen 127.0.0.1:${port}; location / { proxy_pass ${cluster.urls[0]}; proxy_set_header Host $http_host; proxy_cache objects; } }`);
    const CacheControl = "public, max-age=600, s-maxage=600";
    await s3.putObject({ Bucket, Key: "cached", Body: "meow", CacheControl });
    const url = new Wire(`http://127.0.0.1:${port}`, credentials).presign("GET", `/${Bucket}/cached`);
    assert.equal((await answers(send("GET", url), "200")).headers["cache-control"], "private, max-age=600");
    const brief = new Wire(cluster.urls[0], credentials).presign("GET", `/${Bucket}/cached`, 300);
    const maxAge = (await answers(send("GET", brief), "200")).headers["cache-control"].match(/^private, max-age=(\d+)$/)[1];
    assert(Number(maxAge) <= 300, "the browser's cache must not outlast the URL");
    await cluster.cli.run("key", "revoke", credentials.accessKeyId);
    await answers(send("GET", url), "403 InvalidAccessKeyId");
    assert.equal((await s3.headObject({ Bucket, Key: "cached" })).CacheControl, CacheControl, "tools copy it");
  });

  await t.test("a list of types does not get around starts-with", async () => {
    const name = { Bucket, Key: "form" };
    const { url, fields } = await createPresignedPost(s3, { ...name, Conditions: [["starts-with", "$Content-Type", "image/"]] });
    const post = (type) => postForm({ url, fields: { ...fields, "Content-Type": type } }, "meow");
    await answers(post("image/png,text/html"), "403 AccessDenied");
    await assertAbsent(s3, name);
    for (const type of ["image/png", "image/webp;codecs=vp8,vp9"]) await answers(post(type), "204");
  });

  await t.test("a signature for STS is refused before its body is sent", async () => {
    const time = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
    const credential = `${cluster.admin.accessKeyId}/${time.slice(0, 8)}/us-east-1/sts/aws4_request`;
    const authorization = `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=host;x-amz-date, Signature=${"0".repeat(64)}`;
    const { outgoing, answer } = begin("POST", `${cluster.urls[0]}/`, { authorization, "x-amz-date": time, "content-length": 100 });
    outgoing.flushHeaders();
    await answers(answer, "400 AuthorizationHeaderMalformed");
    outgoing.destroy();
  });
});
