// The gaps of s3s 0.14 that Holdfast guards, a test or two for each. They must still pass after an upgrade of s3s.

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";

import { createPresignedPost } from "@aws-sdk/s3-presigned-post";

import { StorageNode } from "../../browser/harness/cluster.mjs";
import { until } from "../../browser/harness/wait.mjs";
import { scopeOf } from "../harness/cluster.mjs";
import { answers, assertAbsent, assertBytes, MIB } from "../harness/objects.mjs";
import { begin, digest, postForm, send, Wire } from "../harness/wire.mjs";

const Bucket = "guards";
const WEEK_S = 7 * 86_400;

export async function suite(t, cluster) {
  await onSecuredCluster(t, cluster);
  await onOpenNode(t, cluster.binary);
}

async function onSecuredCluster(t, cluster) {
  const [s3, wire] = [cluster.sdk(), cluster.wire()];
  await cluster.createBucket(Bucket);
  await s3.putObject({ Bucket, Key: "source", Body: "meow" });

  await t.test("unsigned x-amz headers are refused", async () => {
    const headers = { "x-amz-copy-source": "guards/source" };
    await answers(send("PUT", wire.presign("PUT", "/guards/copy"), { headers }), "403 AccessDenied");
    await answers(wire.send("PUT", "/guards/copy", { unsigned: headers }), "403 AccessDenied");
    await assertAbsent(s3, { Bucket, Key: "copy" });
    await answers(wire.send("PUT", "/guards/copy", { headers }), "200");
  });

  await t.test("a form's file has at most 32 MiB", async () => {
    const name = { Bucket, Key: "form" };
    await answers(postForm(await createPresignedPost(s3, name), Buffer.alloc(32 * MIB + 1)), "400 EntityTooLarge");
    await assertAbsent(s3, name);
  });

  await t.test("a form's fields may exceed 20 KiB, but not 64 KiB", async () => {
    const name = { Bucket, Key: "fields" };
    const { url, fields } = await createPresignedPost(s3, name);
    const post = (kib) => postForm({ url, fields: { ...fields, "x-ignore-padding": "x".repeat(kib * 1024) } }, "meow");
    await answers(post(64), "400 MaxPostPreDataLengthExceededError");
    await assertAbsent(s3, name);
    for (const kib of [21, 60]) await answers(post(kib), "204");
    await assertBytes(s3, name, "meow");
  });

  await t.test("CDATA is refused, since skipping it would name another key", async () => {
    const body = "<Delete><Object><Key>source<![CDATA[.old]]></Key></Object></Delete>";
    await answers(wire.send("POST", "/guards?delete", { body }), "400 MalformedXML");
    await assertBytes(s3, { Bucket, Key: "source" }, "meow");
  });

  await t.test("SignedHeaders names each header once", async () => {
    const url = new URL(wire.presign("GET", "/guards/source").replace("SignedHeaders=host", "$&%3Bhost"));
    await answers(send("GET", url), "400 AuthorizationHeaderMalformed");
    const credential = url.searchParams.get("X-Amz-Credential");
    const naming = (names) => {
      const authorization = `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names}, Signature=${"0".repeat(64)}`;
      return wire.send("GET", "/guards/source", { unsigned: { authorization } });
    };
    await answers(naming("host;x-amz-date"), "403 SignatureDoesNotMatch");
    await answers(naming("host;host;x-amz-date"), "400 AuthorizationHeaderMalformed");
  });

  await t.test("an aws-chunk is not buffered without limit", async () => {
    const announced = 1024 * MIB;
    const body = Buffer.concat([Buffer.from(`${announced.toString(16)}\r\n`), Buffer.alloc(69 * MIB)]);
    await answers(wire.putWithTrailer("/guards/huge", announced, body), "400 EntityTooLarge");
  });

  await t.test("a chunked body needs its announced length and trailer", async () => {
    const [name, path, chunk] = [{ Bucket, Key: "chunked" }, "/guards/chunked", "4\r\nmeow\r\n"];
    const whole = `${chunk}0\r\nx-amz-checksum-sha256:${digest("sha256", "meow", "base64")}\r\n\r\n`;
    await answers(wire.putSignedChunks(path, ["pu", "rr"], ([first]) => [first]), "400 IncompleteBody");
    for (const [length, body] of [[8, chunk], [4, chunk], [4, `${chunk}0\r\n\r\n`], [3, whole], [5, whole]]) {
      await answers(wire.putWithTrailer(path, length, body), "400 IncompleteBody");
    }
    await assertAbsent(s3, name);
    await answers(wire.putWithTrailer(path, 4, whole), "200");
    await answers(wire.putSignedChunks(path, ["pu", "rr"]), "200");
    await assertBytes(s3, name, "purr");
  });

  await t.test("a presigned URL lasts at most seven days", async () => {
    await answers(send("GET", wire.presign("GET", "/guards/source", WEEK_S)), "200");
    await answers(send("GET", wire.presign("GET", "/guards/source", WEEK_S + 1)), "400 AuthorizationQueryParametersError");
  });

  await t.test("SigV2 is refused by default", async () => {
    for (const put of Object.values(sigV2Puts(wire))) await answers(put(), "400 InvalidRequest");
    await assertAbsent(s3, { Bucket, Key: "v2" });
  });
}

async function onOpenNode(t, binary) {
  const node = await StorageNode.create(scopeOf(t), "open", ["--s3-sigv2"]);
  await node.start(binary);
  const wire = new Wire(node.url, { accessKeyId: "demo", secretAccessKey: "demo" });
  await answers(wire.send("PUT", "/guards"), "200");

  await t.test("--s3-sigv2 accepts SigV2, within the limits on skew and expiry", async () => {
    const { header, url, form } = sigV2Puts(wire);
    await answers(header(), "200");
    await answers(url(), "200");
    await answers(form(), "204");
    await answers(header(new Date(Date.now() - 3_600_000)), "403 RequestTimeTooSkewed");
    await answers(url(2 * WEEK_S), "400 AuthorizationQueryParametersError");
  });

  await t.test("the access hook also runs on an open node", async () => {
    const url = `${node.url}/guards/open`;
    await answers(send("PUT", url, { headers: { "x-amz-server-side-encryption": "AES256" } }), "501 NotImplemented");
    await answers(send("PUT", url), "200");
  });

  await t.test("unfinished forms are charged to a memory budget of their own", async () => {
    const field = (name) => `--edge\r\nContent-Disposition: form-data; name="${name}"`;
    const head = `${field("key")}\r\n\r\nheld\r\n${field("file")}; filename="a"\r\nContent-Type: text/plain\r\n\r\n`;
    const body = Buffer.concat([Buffer.from(head), Buffer.alloc(31 * MIB)]);
    const headers = { "content-type": "multipart/form-data; boundary=edge", "content-length": 32 * MIB };
    // Together just over the budget of 512 MiB.
    const forms = Array.from({ length: 17 }, () => begin("POST", `${node.url}/guards`, headers));
    for (const { outgoing } of forms) outgoing.write(body);
    assert.equal((await Promise.any(forms.map(({ answer }) => answer))).outcome, "503 SlowDown");
    await answers(wire.send("PUT", "/guards/beside", { body: "meow" }), "200");
    for (const { outgoing } of forms) outgoing.destroy();
    await until("forms are accepted again", async () => (await sigV2Puts(wire).form()).outcome === "204");
  });
}

/** The three ways to write guards/v2 with Signature Version 2. */
function sigV2Puts({ endpoint, credentials: { accessKeyId: AWSAccessKeyId, secretAccessKey } }) {
  const sign = (text) => createHmac("sha1", secretAccessKey).update(text).digest("base64");
  const signPut = (time) => sign(`PUT\n\n\n${time}\n/guards/v2`);
  return {
    header(time = new Date()) {
      const date = time.toUTCString();
      return send("PUT", `${endpoint}/guards/v2`, { headers: { date, authorization: `AWS ${AWSAccessKeyId}:${signPut(date)}` } });
    },
    url(expiresS = 3600) {
      const Expires = Math.floor(Date.now() / 1000) + expiresS;
      return send("PUT", `${endpoint}/guards/v2?${new URLSearchParams({ AWSAccessKeyId, Expires, Signature: signPut(Expires) })}`);
    },
    form() {
      const policy = btoa(JSON.stringify({ expiration: new Date(Date.now() + 3_600_000), conditions: [{ bucket: Bucket }, { key: "v2" }] }));
      return postForm({ url: `${endpoint}/guards`, fields: { key: "v2", AWSAccessKeyId, policy, signature: sign(policy) } }, "meow");
    },
  };
}
