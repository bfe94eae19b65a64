// Requests that AWS or MinIO accepts, although the AWS SDKs would write them differently.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";

import { createPresignedPost } from "@aws-sdk/s3-presigned-post";

import { Cluster } from "./harness/cluster.mjs";
import { answers, assertBytes, MIB, uploadParts } from "./harness/objects.mjs";
import { postForm, send, Wire } from "./harness/wire.mjs";

const Bucket = "dialects";
const [NAME, PATH] = [{ Bucket, Key: "cat" }, `/${Bucket}/cat`];
/** The end of a field's Content-Disposition with further headers, and the same for the file. */
const FORMS = {
  OkHttp: [(name, value) => `name="${name}"\r\nContent-Length: ${value.length}`, 'name="file"; filename="é.txt"\r\nContent-Type: text/plain\r\nContent-Length: 4'],
  HttpClient: [(name) => `name="${name}"\r\nContent-Type: text/plain\r\nContent-Transfer-Encoding: 8bit`, 'name="file"; filename="é.txt"'],
  ".NET": [(name) => `name=${name}`, "name=file; filename=e.txt; filename*=utf-8''%C3%A9.txt"],
};

test("dialects", async (t) => {
  const cluster = await Cluster.start(t);
  await cluster.createBucket(Bucket);
  await ofHeaders(t, cluster);
  await ofBodies(t, cluster);

  await t.test("MinIO's probes answer, and its admin API needs a signature", async () => {
    const get = (path) => send("GET", `${cluster.urls[0]}/minio/${path}`);
    for (const probe of ["live", "ready", "cluster", "cluster/read"]) await answers(get(`health/${probe}`), "200");
    assert.match(JSON.parse((await answers(get("admin/v3/info"), "403")).body).Message, /signed request/);
  });

  await t.test("MinIO's metadata=true adds each object's own metadata and tags to a listing", async () => {
    const [s3, Bucket] = [cluster.sdk(), await cluster.setBucket("described", "versioning = true")];
    for (const Key of ["a", "b", "c/d", "e"]) await s3.putObject({ Bucket, Key, Body: "x", Metadata: { "taken-by": `<${Key}&` }, Tagging: `of=${Key}` });
    await s3.deleteObject({ Bucket, Key: "b" });
    for (const [query, keys] of [["list-type=2", "ae"], ["marker=", "ae"], ["versions", "abe"]]) {
      const list = async (metadata) => (await answers(cluster.wire().send("GET", `/${Bucket}?${query}&delimiter=/&metadata=${metadata}`), "200")).body;
      const entries = (await list(true)).match(/<(Contents|Version)>.*?<\/\1>/g);
      const shown = entries.map((entry) => [/<Key>(.*?)</, /<UserMetadata>.*<X-Amz-Meta-Taken-By>(.*?)</, /<UserTags>(.*?)</].map((field) => entry.match(field)?.[1]));
      assert.deepEqual(shown, [...keys].map((key) => [key, `&lt;${key}&amp;`, `of=${key}`]));
      assert.doesNotMatch(await list(false), /<User/);
    }
  });

  await t.test("calls that change nothing succeed", async () => {
    const calls = ["deleteBucketPolicy", "deleteBucketLifecycle", "putObjectAcl", "getBucketNotificationConfiguration"];
    await Promise.all(calls.map((call) => cluster.sdk()[call]({ ...NAME, ACL: "private" })));
  });
});

async function ofHeaders(t, cluster) {
  const [s3, wire] = [cluster.sdk(), cluster.wire()];

  await t.test("any region", async () => {
    for (const region of ["US", "my_region", ""]) await answers(new Wire(wire.endpoint, cluster.admin, region).send("PUT", PATH), "200");
  });

  await t.test("file names beyond ASCII are stored, and returned as UTF-8", async () => {
    const chinese = `${"猫".repeat(60)}.pdf`;
    for (const [text, encoding] of [
      ['attachment; filename="é.pdf"', "latin1"],
      ['attachment; filename="é.pdf"', "utf8"],
      [`attachment; filename="${chinese}"; filename*=UTF-8''${encodeURI(chinese)}`, "utf8"],
    ]) {
      const [headers, unsigned] = [text, Buffer.from(text, encoding).toString("latin1")].map((value) => ({ "content-disposition": value }));
      // With a body, Node.js would re-encode this header.
      await answers(wire.send("PUT", PATH, { headers, unsigned }), "200");
      const native = send("GET", `${wire.endpoint}/o${PATH}`, { headers: { authorization: `Bearer ${cluster.admin.secretAccessKey}` } });
      for (const response of [await native, await wire.send("GET", PATH)]) {
        assert.equal(Buffer.from(response.headers["content-disposition"], "latin1").toString(), text);
      }
    }
  });

  await t.test("parameters and form fields that stand for headers may go beyond ASCII", async () => {
    const admin = { authorization: `Bearer ${cluster.admin.secretAccessKey}` };
    const city = async () => (await send("GET", `${wire.endpoint}/o${PATH}`, { headers: admin })).headers["x-holdfast-meta-city"];
    await answers(send("PUT", wire.presign("PUT", `${PATH}?x-amz-meta-city=${encodeURI("Zürich")}`)), "200");
    assert.equal(decodeURI(await city()), "Zürich");
    await answers(postForm(await createPresignedPost(s3, { ...NAME, Fields: { "x-amz-meta-city": "Köln" } }), "meow"), "204");
    assert.equal(decodeURI(await city()), "Köln");
    const { headers } = await send("GET", wire.presign("GET", `${PATH}?response-content-disposition=${encodeURIComponent("inline; filename=猫")}`));
    assert.equal(Buffer.from(headers["content-disposition"], "latin1").toString(), "inline; filename=猫");
  });

  await t.test("a + in a copy's source is a space", async () => {
    for (const Key of ["a b", "a+b"]) await s3.putObject({ Bucket, Key, Body: Key });
    for (const [source, key] of [["a+b", "a b"], ["a%2Bb", "a+b"]]) {
      await s3.copyObject({ ...NAME, CopySource: `${Bucket}/${source}` });
      await assertBytes(s3, NAME, key);
    }
  });

  await t.test("a day of one digit, and Expires: 0", async () => {
    const date = "Fri, 1 Sep 2000 01:01:01 GMT";
    for (const expires of [date, "0"]) {
      await answers(wire.send("PUT", PATH, { headers: { expires } }), "200");
      assert.equal((await wire.send("HEAD", PATH)).headers.expires, expires);
    }
    await answers(wire.send("GET", PATH, { headers: { "if-unmodified-since": date } }), "412 PreconditionFailed");
  });

  await t.test("a Latin-1 header, REDUCED_REDUNDANCY, empty parameters and no payload hash", async () => {
    const headers = { "x-amz-storage-class": "REDUCED_REDUNDANCY" };
    await answers(wire.send("PUT", PATH, { headers, unsigned: { "x-city": "Zürich" }, body: Buffer.from("meow") }), "200");
    await answers(wire.putWithoutHash(PATH, "purr"), "200");
    assert.equal((await wire.send("GET", `${PATH}?versionId=`)).body, "purr");
    assert.match((await wire.send("GET", `/${Bucket}?max-keys=`)).body, /<Key>cat</);
  });
}

async function ofBodies(t, cluster) {
  const [s3, wire] = [cluster.sdk(), cluster.wire()];

  await t.test("a Complete with the sizes of its parts", async () => {
    const { UploadId, MultipartUpload } = await uploadParts(s3, NAME, ["part"]);
    const part = `<Part><PartNumber>1</PartNumber><ETag>${MultipartUpload.Parts[0].ETag}</ETag><Size>4</Size></Part>`;
    await answers(wire.send("POST", `${PATH}?uploadId=${UploadId}`, { body: `<CompleteMultipartUpload>${part}</CompleteMultipartUpload>` }), "200");
    await assertBytes(s3, NAME, "part");
  });

  for (const [library, [ofField, ofFile]] of Object.entries(FORMS)) {
    await t.test(`a form in the shape of ${library}'s`, async () => {
      const { url, fields } = await createPresignedPost(s3, { Bucket, Key: `${library}/\${filename}` });
      const part = (headers, value) => `--edge\r\nContent-Disposition: form-data; ${headers}\r\n\r\n${value}\r\n`;
      const head = Object.entries(fields).map(([name, value]) => part(ofField(name, value), value));
      const body = [...head, part(ofFile, "meow"), "--edge--\r\n"].join("");
      await answers(send("POST", url, { headers: { "content-type": 'multipart/form-data; boundary="edge"' }, body }), "204");
      await assertBytes(s3, { Bucket, Key: `${library}/é.txt` }, "meow");
    });
  }

  await t.test("a form of 40 MiB", async () => {
    const bytes = randomBytes(40 * MIB);
    await answers(postForm(await createPresignedPost(s3, NAME), bytes), "204");
    await assertBytes(s3, NAME, bytes);
  });
}
