// Bad requests get S3's error code, and leave no object.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Cluster } from "./harness/cluster.mjs";
import { answers, assertAbsent, assertBytes, MIB, uploadParts } from "./harness/objects.mjs";
import { begin, digest, send, Wire } from "./harness/wire.mjs";

const inHours = (hours) => new Date(Date.now() + hours * 3_600_000);

test("bad-input", async (t) => {
  const cluster = await Cluster.start(t);
  const [s3, wire, Bucket] = [cluster.sdk(), cluster.wire(), await cluster.createBucket("bad-input")];

  // Objects over 1 MiB are written in chunks, before the body has been verified.
  for (const size of [10, 2 * MIB]) {
    for (const [index, [description, outcome, put]] of badPuts(wire, "x".repeat(size)).entries()) {
      await t.test(`${description}, ${size} bytes`, async () => {
        const Key = `${size}-${index}`;
        await answers(put(`/${Bucket}/${Key}`), outcome);
        await assertAbsent(s3, { Bucket, Key });
      });
    }
  }

  await t.test("a connection that ends inside the body", async () => {
    const { outgoing, answer } = begin("PUT", wire.presign("PUT", `/${Bucket}/cut`), { "content-length": 3 * MIB });
    outgoing.write(Buffer.alloc(2 * MIB), () => outgoing.socket.end());
    assert.match(await answer.then(({ outcome }) => outcome, ({ code }) => code), /IncompleteBody|ECONNRESET/);
    await assertAbsent(s3, { Bucket, Key: "cut" });
  });

  await t.test("a read ignores an unusable range or date, signed or not", async () => {
    await s3.putObject({ Bucket, Key: "read", Body: "meow" });
    for (const headers of [{ "if-modified-since": "junk" }, { range: "bytes=3-1" }, { range: "bytes=0-0,2-3" }]) {
      assert.equal((await answers(wire.send("GET", `/${Bucket}/read`, { unsigned: headers }), "200")).body, "meow");
      assert.equal((await answers(wire.send("GET", `/${Bucket}/read`, { headers }), "200")).body, "meow");
    }
  });

  await t.test("malformed, huge or altered XML", async () => {
    await s3.putObject({ Bucket, Key: "kept", Body: "meow" });
    const entry = "<Object><Key>kept</Key></Object>";
    const remove = (body, headers) => wire.send("POST", `/${Bucket}?delete`, { body, headers });
    for (const body of ["not XML", `<Delete>${entry}`, `<Delete>${entry.repeat(1001)}</Delete>`, `<Delete>${"<a>".repeat(100_000)}`]) {
      await answers(remove(body), "400 MalformedXML");
    }
    await answers(remove(`<Delete>${entry}${" ".repeat(5 * MIB)}</Delete>`), "400 MaxMessageLengthExceeded");
    await answers(remove(`<Delete>${entry}${"<a/>".repeat(150_000)}</Delete>`), "400 MaxMessageLengthExceeded");
    const valid = `<Delete>${entry}</Delete>`;
    await answers(remove(valid, { "content-md5": digest("md5", "other", "base64") }), "400 BadDigest");
    await answers(remove(valid, { "x-amz-content-sha256": digest("sha256", "other") }), "400 XAmzContentSHA256Mismatch");
    await assertBytes(s3, { Bucket, Key: "kept" }, "meow");
  });

  await t.test("missing, undersized or misordered parts leave the upload usable", async () => {
    const upload = await uploadParts(s3, { Bucket, Key: "parts" }, [Buffer.alloc(5 * MIB - 1), "last"]);
    const [first, last] = upload.MultipartUpload.Parts;
    const complete = (...Parts) => s3.completeMultipartUpload({ ...upload, MultipartUpload: { Parts } });
    await assert.rejects(complete(first, last), { name: "EntityTooSmall" });
    await assert.rejects(complete(last, first), { name: "InvalidPartOrder" });
    await assert.rejects(complete({ ...last, PartNumber: 3 }), { name: "InvalidPart" });
    await assert.rejects(complete({ ...last, ETag: first.ETag }), { name: "InvalidPart" });
    await assert.rejects(complete(), { name: "MalformedXML" });
    await assert.rejects(s3.uploadPart({ ...upload, PartNumber: 10_001, Body: "x" }), { name: "InvalidArgument" });
    await assert.rejects(s3.uploadPart({ ...upload, PartNumber: 2, Body: "x", ChecksumCRC32: "AAAAAQ==" }), { name: "BadDigest" });
    await assertAbsent(s3, upload);
    await complete(last);
    await assertBytes(s3, upload, "last");
  });
});

function badPuts(wire, body) {
  const put = (options) => (path) => wire.send("PUT", path, { body, ...options });
  const header = (name, value) => put({ headers: { [name]: value } });
  const signedBy = (key) => (path) => new Wire(wire.endpoint, { ...wire.credentials, ...key }).send("PUT", path, { body });
  const chunks = (edit) => (path) => wire.putSignedChunks(path, [body, "tail"], edit);
  const wrongSum = digest("sha256", "other", "base64");
  const wrongTrailer = `${body.length.toString(16)}\r\n${body}\r\n0\r\nx-amz-checksum-sha256:${wrongSum}\r\n\r\n`;
  return [
    ["a wrong secret", "403 SignatureDoesNotMatch", signedBy({ secretAccessKey: "wrong" })],
    ["an unknown key", "403 InvalidAccessKeyId", signedBy({ accessKeyId: "unknown" })],
    ["a slow clock", "403 RequestTimeTooSkewed", put({ date: inHours(-1) })],
    ["a fast clock", "403 RequestTimeTooSkewed", put({ date: inHours(1) })],
    ["an expired URL", "403 AccessDenied", (path) => send("PUT", wire.presign("PUT", path, 60, inHours(-1)), { body })],
    ["a URL for another method", "403 SignatureDoesNotMatch", (path) => send("PUT", wire.presign("GET", path), { body })],
    ["a wrong payload hash", "400 XAmzContentSHA256Mismatch", header("x-amz-content-sha256", digest("sha256", "other"))],
    ["a wrong MD5", "400 BadDigest", header("content-md5", digest("md5", "other", "base64"))],
    ["a malformed MD5", "400 InvalidDigest", header("content-md5", "short")],
    ["a wrong checksum", "400 BadDigest", header("x-amz-checksum-sha256", wrongSum)],
    ["a wrong trailer", "400 BadDigest", (path) => wire.putWithTrailer(path, body.length, wrongTrailer)],
    ["an altered chunk", "403 SignatureDoesNotMatch", chunks((frames) => frames.with(1, frames[1].replace("tail", "fail")))],
    ["reordered chunks", "403 SignatureDoesNotMatch", chunks(([first, second, last]) => [second, first, last])],
    ["a chunk without a signature", "403 SignatureDoesNotMatch", chunks((frames) => frames.with(1, "4\r\ntail\r\n"))],
    ["no final chunk", "400 IncompleteBody", chunks((frames) => frames.slice(0, -1))],
    ["a truncated chunk", "400 IncompleteBody", chunks(([first, second]) => [first, second.slice(0, -4)])],
  ];
}
