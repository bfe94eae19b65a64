// The gaps of s3s that Holdfast guards, a test or two for each. They must still pass after an upgrade of s3s.

import { test } from "node:test";

import { createPresignedPost } from "@aws-sdk/s3-presigned-post";

import { StorageNode } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { until } from "../harness/wait.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { answers, assertAbsent, assertBytes, MIB } from "./harness/objects.mjs";
import { begin, digest, postForm, send, Wire } from "./harness/wire.mjs";

const Bucket = "guards";
const WEEK_S = 7 * 86_400;

test("guards", async (t) => {
  const cluster = await Cluster.start(t);
  await onSecuredCluster(t, cluster);
  await onOpenNode(t);
});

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

  await t.test("the header line of an aws-chunk is not buffered without limit", async () => {
    const rest = `4\r\nmeow\r\n0\r\nx-amz-checksum-sha256:${digest("sha256", "meow", "base64")}\r\n\r\n`;
    await answers(wire.putWithTrailer("/guards/line", 4, "0".repeat(5000) + rest), "400 IncompleteBody");
    await answers(wire.putWithTrailer("/guards/line", 4, `000${rest}`), "200");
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

  await t.test("SigV2 in a header is refused by default", async () => {
    await answers(sigV2Puts(wire).header(), "400 InvalidRequest");
    await assertAbsent(s3, { Bucket, Key: "v2" });
  });
}

async function onOpenNode(t) {
  const node = await StorageNode.create(Scope.of(t), "open", ["--s3-sigv2"]);
  await node.start();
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

  await t.test("a large form or aws-chunk streams, and leaves no object if it is cut", async () => {
    const field = (name) => `--edge\r\nContent-Disposition: form-data; name="${name}"\r\n\r\n`;
    const chunked = { "x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "x-amz-decoded-content-length": 1024 * MIB };
    for (const [method, path, headers, head] of [
      ["POST", "/guards", { "content-type": "multipart/form-data; boundary=edge" }, `${field("key")}cut\r\n${field("file")}`],
      ["PUT", "/guards/cut", chunked, `${(1024 * MIB).toString(16)}\r\n`],
    ]) {
      const { outgoing, answer } = begin(method, node.url + path, headers);
      outgoing.write(head);
      await new Promise((resolve) => outgoing.write(Buffer.alloc(69 * MIB), resolve));
      await until("the node holds little of the body", async () => {
        const held = (await send("GET", `${node.url}/metrics`)).body.match(/(?<=^holdfast_budget_held_bytes\S* )\d+/gm);
        return Math.max(...held) < 16 * MIB;
      });
      outgoing.end();
      await answers(answer, "400 IncompleteBody");
      await answers(wire.send("GET", "/guards/cut"), "404 NoSuchKey");
    }
  });
}

/** The three ways to write guards/v2 with Signature Version 2. */
function sigV2Puts(wire) {
  return {
    header(time = new Date()) {
      const date = time.toUTCString();
      const signature = wire.signV2(`PUT\n\n\n${date}\n/guards/v2`);
      return send("PUT", `${wire.endpoint}/guards/v2`, { headers: { date, authorization: `AWS ${wire.credentials.accessKeyId}:${signature}` } });
    },
    url: (expiresS) => send("PUT", wire.presignV2("PUT", "/guards/v2", expiresS)),
    form: () => postForm(wire.formV2(Bucket, "v2"), "meow"),
  };
}
