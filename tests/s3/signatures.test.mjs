// A signed request works as it was signed, and not after any change to its meaning.

import assert from "node:assert/strict";
import { test } from "node:test";

import { createPresignedPost } from "@aws-sdk/s3-presigned-post";

import { Cluster, DOMAIN } from "./harness/cluster.mjs";
import { answers, assertAbsent, assertBytes, MIB } from "./harness/objects.mjs";
import { digest, encodeForm, postForm, send, Wire } from "./harness/wire.mjs";

const Bucket = "signatures";
const PATH = `/${Bucket}/cat`;
const [MISMATCH, DENIED] = ["403 SignatureDoesNotMatch", "403 AccessDenied"];

test("signatures", async (t) => {
  const cluster = await Cluster.start(t);
  await cluster.createBucket(Bucket);
  await ofRequests(t, cluster);
  await ofForms(t, cluster);
});

async function ofRequests(t, cluster) {
  const [s3, wire] = [cluster.sdk(), cluster.wire()];

  for (const [version, presign] of [[2, "presignV2"], [4, "presign"]]) {
    await t.test(`a Version ${version} URL cannot be altered`, async () => {
      const [put, get] = ["PUT", "GET"].map((method) => wire[presign](method, PATH));
      await answers(send("PUT", put, { body: "meow" }), "200");
      for (const added of ["acl", "%61cl", "tagging", "uploadId=1&partNumber=1", "x-amz-acl=public-read", "X-Amz-Copy-Source=b/k"]) {
        await answers(send("PUT", `${put}&${added}`), MISMATCH);
      }
      for (const added of ["retention", "legal-hold", "attributes"]) {
        await answers(send("GET", `${get}&${added}`), version === 2 ? "400 InvalidRequest" : MISMATCH);
      }
      const longer = get.replace(/(?<=Expires=)\d+/, (seconds) => Number(seconds) + 1);
      for (const url of [put, longer, get.replace("/cat", "/dog"), `${get}&versionId=null`, `${get}&response-content-type=text/html`]) {
        await answers(send("GET", url), MISMATCH);
      }
      await answers(send("GET", get.replace(/(?<=Signature=).*/, "")), MISMATCH);
      await answers(send("PUT", put, { headers: { "x-amz-acl": "public-read" } }), version === 2 ? MISMATCH : DENIED);
      const { body, headers } = await answers(send("GET", wire[presign]("GET", `${PATH}?response-content-language=de`)), "200");
      assert.deepEqual([body, headers["content-language"]], ["meow", "de"]);
    });
  }

  await t.test("Version 2 expires, names an object, and has only the rights of its key", async () => {
    await answers(send("GET", wire.presignV2("GET", PATH, -60)), DENIED);
    await answers(send("GET", wire.presignV2("GET", PATH, 8 * 86_400)), "400 AuthorizationQueryParametersError");
    await answers(send("GET", wire.presignV2("GET", `/${Bucket}/`)), "400 InvalidRequest");
    const reader = new Wire(wire.endpoint, await cluster.createKey("reader", "--verbs=read"));
    await answers(send("GET", reader.presignV2("GET", PATH)), "200");
    await answers(send("PUT", reader.presignV2("PUT", PATH)), DENIED);
    await answers(postForm(reader.formV2(Bucket, "cat"), "hiss"), DENIED);
  });

  await t.test("a header is verified as sent, even if it is then normalized or ignored", async () => {
    for (const [name, signed, sent] of [
      ["x-amz-copy-source", "b/a%2Bb", "b/a+b"],
      ["x-amz-content-sha256", digest("sha256", ""), "UNSIGNED-PAYLOAD"],
      ["content-disposition", "attachment", "inline"],
      ["range", "bytes=0-1", "junk"],
    ]) {
      await answers(wire.send("PUT", PATH, { headers: { [name]: signed }, unsigned: { [name]: sent } }), MISMATCH);
    }
  });

  await t.test("a presigned URL's payload hash is enforced, wherever the signature has it", async () => {
    const hash = digest("sha256", "meow");
    for (const [Key, parameter, payload] of [["query", "X-Amz-Content-Sha256"], ["lower", "x-amz-content-sha256"], ["both", "X-Amz-Content-Sha256", hash]]) {
      const { UploadId } = await s3.createMultipartUpload({ Bucket, Key });
      for (const part of [`&partNumber=1&uploadId=${UploadId}`, ""]) {
        const url = wire.presign("PUT", `/${Bucket}/${Key}?${parameter}=${hash}${part}`, 3600, new Date(), payload);
        for (const body of ["hiss", ""]) await answers(send("PUT", url, { body }), "400 XAmzContentSHA256Mismatch");
        assert.match((await send("PUT", url, { body: "hiss", headers: { "x-amz-content-sha256": "UNSIGNED-PAYLOAD" } })).outcome, /^40[03]/);
        await assertAbsent(s3, { Bucket, Key });
        await answers(send("PUT", url, { body: "meow" }), "200");
      }
    }
  });

  await t.test("a signed trailer cannot be altered or removed", async () => {
    const [name, sum] = [{ Bucket, Key: "trailer" }, digest("sha256", "meow", "base64")];
    const put = (...change) =>
      wire.putSignedChunks(`/${Bucket}/trailer`, ["meow"], ([data, last]) => [data, last.replace(...change)], `x-amz-checksum-sha256:${sum}`);
    await answers(put(sum, digest("sha256", "hiss", "base64")), MISMATCH);
    await answers(put(/x-amz-trailer-signature.*\r\n/, ""), MISMATCH);
    await answers(put(/x-amz.*\r\n/g, ""), "400 IncompleteBody");
    await assertAbsent(s3, name);
    await answers(put(sum, sum), "200");
    await assertBytes(s3, name, "meow");
  });
}

async function ofForms(t, cluster) {
  const [s3, wire, Conditions] = [cluster.sdk(), cluster.wire(), [["content-length-range", 2, 2 * MIB]]];

  await t.test("a form's policy needs a condition on the bucket", async () => {
    const { url, fields } = wire.form(Bucket, { key: "unbound" }, []);
    for (const more of [{}, { bucket: Bucket }]) await answers(postForm({ url, fields: { ...fields, ...more } }, "meow"), DENIED);
    await answers(postForm(wire.form(Bucket, { key: "unbound", bucket: "other" }, []), "meow"), DENIED);
    await assertAbsent(s3, { Bucket, Key: "unbound" });
    for (const match of ["eq", "starts-with"]) await answers(postForm(wire.form(Bucket, { key: "bound" }, [[match, "$bucket", Bucket]]), "meow"), "204");
  });

  await t.test("the bounds of a form's size may be strings", async () => {
    const post = (bounds, bytes) => postForm(wire.form(Bucket, { key: "sized", bucket: Bucket }, [["content-length-range", ...bounds]]), bytes);
    await answers(post(["0", "100"], "meow"), "204");
    await answers(post([0, "3"], "meow"), "400 EntityTooLarge");
    await answers(post(["5", "100"], "meow"), "400 EntityTooSmall");
    for (const bad of ["many", "", "-1"]) await answers(post(["0", bad], "meow"), "400 InvalidPolicyDocument");
  });

  await t.test("a form is answered with the object's absolute URL", async () => {
    const host = `${Bucket}.${DOMAIN}`;
    for (const status of ["200", "201", "204"]) {
      const { url, fields } = wire.form(Bucket, { key: "a/b c&d", bucket: Bucket, success_action_status: status }, []);
      const form = await encodeForm(fields, "meow");
      for (const [to, base, more] of [[url, url], [`${url}/`, url], [wire.endpoint, `https://${host}`, { host, "x-forwarded-proto": "https" }]]) {
        const { headers, body } = await answers(send("POST", to, { ...form, headers: { ...form.headers, ...more } }), status);
        assert.equal(headers.location, `${base}/a/b%20c%26d`);
        if (status === "201") assert.equal(body.match(/<Location>(.*?)</)[1], headers.location);
      }
    }
  });

  const versions = {
    2: (Key, expiresS) => wire.formV2(Bucket, Key, expiresS, Conditions),
    4: (Key, Expires) => createPresignedPost(s3, { Bucket, Key, Expires, Conditions }),
  };
  for (const [Key, sign] of Object.entries(versions)) {
    await t.test(`a Version ${Key} form is bound to its policy`, async () => {
      const { url, fields } = await sign(Key, 3600);
      const post = (changes, bytes = "meow") => postForm({ url, fields: { ...fields, ...changes } }, bytes);
      for (const changes of [{ key: "other" }, { KEY: "other" }, { acl: "public-read" }, { "x-amz-meta-a": "b" }]) {
        await answers(post(changes), DENIED);
      }
      await answers(post({ policy: wire.formV2(Bucket, Key).fields.policy }), MISMATCH);
      await answers(postForm({ url: url.replace(Bucket, "other"), fields }, "meow"), DENIED);
      await answers(postForm(await sign(Key, -60), "meow"), DENIED);
      await answers(post({}, "m"), "400 EntityTooSmall");
      await answers(post({}, Buffer.alloc(2 * MIB + 1)), "400 EntityTooLarge");
      await assertAbsent(s3, { Bucket, Key });
      await answers(post({}), "204");
      await assertBytes(s3, { Bucket, Key }, "meow");
    });
  }
}
