// Each bad request gets its status and a cause, makes no object, and leaves a running upload as it was.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";

import { MIB } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { BUCKET, Deployment } from "./harness/deployment.mjs";
import { answers } from "./harness/sender.mjs";

const CHUNKED = { "transfer-encoding": "chunked" };

/** Changes to a valid POST for four bytes, with the `status` and `cause` that they get. */
const CREATIONS = {
  "no Tus-Resumable": { headers: { "tus-resumable": undefined }, status: 412, cause: /Tus-Resumable/ },
  "another Tus-Resumable": { headers: { "tus-resumable": "0.2.2" }, status: 412, cause: /1\.0\.0/ },
  "no length": { headers: { "upload-length": undefined }, status: 400, cause: /upload-length/i },
  "a negative length": { headers: { "upload-length": "-1" }, status: 400, cause: /upload-length/i },
  "a length that is no integer": { headers: { "upload-length": "4.0" }, status: 400, cause: /upload-length/i },
  "two lengths": { headers: { "upload-length": ["4", "5"] }, status: 400, cause: /upload-length/i },
  "a deferred length": { headers: { "upload-length": undefined, "upload-defer-length": "1" }, status: 400, cause: /defer/i },
  "Upload-Concat": { headers: { "upload-concat": "partial" }, status: 400, cause: /concat/i },
  "bad base64": { headers: { "upload-metadata": "bucketName cGhvdG9z,objectName !!" }, status: 400, cause: /base64/ },
  "no metadata": { headers: { "upload-metadata": undefined }, status: 400, cause: /bucketName/ },
  "no bucket": { metadata: { bucketName: undefined }, status: 400, cause: /bucketName/ },
  "no key": { metadata: { objectName: undefined }, status: 400, cause: /objectName/ },
  "a bad bucket name": { metadata: { bucketName: "Not Valid" }, status: 400, cause: /bucket/ },
  "a key that leaves its folder": { metadata: { objectName: "users/ann/../bob/x" }, status: 400, cause: /key/ },
  "a key that is too long": { metadata: { objectName: `users/ann/${"k".repeat(1024)}` }, status: 400, cause: /key/ },
  "a key that is not UTF-8": { metadata: { objectName: Buffer.from([0xff]) }, status: 400, cause: /UTF-8/ },
  "a type with a line break": { metadata: { contentType: "text/plain\r\nx: y" }, status: 400, cause: /type/ },
  "a cacheControl that is no number": { metadata: { cacheControl: "forever" }, status: 400, cause: /cacheControl/ },
  "metadata that is no JSON": { metadata: { metadata: "{" }, status: 400, cause: /JSON/ },
  "a name of metadata in two cases": { metadata: { metadata: '{"a":1,"A":2}' }, status: 400, cause: /twice/ },
  "too much metadata": { metadata: { metadata: JSON.stringify({ a: "x".repeat(2048) }) }, status: 400, cause: /metadata/ },
  "an x-upsert that is no boolean": { headers: { "x-upsert": "yes" }, status: 400, cause: /x-upsert/ },
  "a body of another type": { body: "meow", headers: { "content-type": "text/plain" }, status: 415, cause: /offset\+octet-stream/ },
  "a length over 100 GiB": { headers: { "upload-length": 100 * 1024 * MIB + 1 }, status: 413 },
  "a length over 64 bits": { headers: { "upload-length": "9".repeat(30) }, status: 413 },
  "a body beyond the length": { body: "meow!", status: 413, cause: /length/ },
  "an unannounced body beyond the length": { body: "meow!", headers: CHUNKED, status: 413, cause: /length/ },
  "a body beyond a length of 0": { body: "meow", headers: { "upload-length": 0, ...CHUNKED }, status: 413, cause: /length/ },
  "a bucket that the user cannot see": { metadata: { bucketName: "absent" }, status: 403 },
};

/** Changes to a valid PATCH with the last four of eight bytes. */
const CHUNKS = {
  "no Tus-Resumable": { headers: { "tus-resumable": undefined }, status: 412, cause: /Tus-Resumable/ },
  "no offset": { headers: { "upload-offset": undefined }, status: 400, cause: /upload-offset/i },
  "a negative offset": { headers: { "upload-offset": "-4" }, status: 400, cause: /upload-offset/i },
  "an earlier offset": { headers: { "upload-offset": 0 }, status: 409, cause: /offset is 4/ },
  "a later offset": { headers: { "upload-offset": 5 }, body: "678", status: 409, cause: /offset is 4/ },
  "a checksum, which nobody would check": { headers: { "upload-checksum": "sha1 AAAA" }, status: 400, cause: /checksum/i },
  "a body of another type": { headers: { "content-type": "application/octet-stream" }, status: 415, cause: /offset\+octet-stream/ },
  "a body without a type": { headers: { "content-type": undefined }, status: 415, cause: /offset\+octet-stream/ },
  "a body beyond the length": { body: "56789", status: 413, cause: /length/ },
  "an unannounced body beyond the length": { body: "56789", headers: CHUNKED, status: 413, cause: /length/ },
};

test("bad tus requests", async (t) => {
  const deployment = await Deployment.start(t);
  const ann = deployment.user("ann");

  for (const [name, { status, cause, ...changes }] of Object.entries(CREATIONS)) {
    await t.test(`POST with ${name}`, async () => {
      const { headers } = await answers(ann.post("refused", 4, changes), status, cause);
      assert.equal(headers.location, undefined);
      if (status === 412) assert.equal(headers["tus-version"], "1.0.0");
      assert.deepEqual(await deployment.node.list(BUCKET), []);
    });
  }

  await t.test("no refused POST has left an upload", async () => {
    assert.deepEqual(await deployment.cli.json("upload", "list", BUCKET), []);
  });

  for (const [name, { status, cause, headers, body = "5678" }] of Object.entries(CHUNKS)) {
    await t.test(`PATCH with ${name}`, async () => {
      const location = await ann.create(name, 8, { body: "1234" });
      await answers(ann.patch(location, 4, body, headers), status, cause);
      assert.equal(await ann.offset(location), 4);
      await deployment.assertAbsent(ann, name);
      await ann.append(location, 4, "5678");
      await deployment.assertStored(ann, name, "12345678");
    });
  }

  await t.test("one unannounced byte beyond a length that ends a chunk or a part", async () => {
    for (const length of [MIB, 8 * MIB]) {
      const location = await ann.create(`beyond ${length}`, length);
      await answers(ann.patch(location, 0, randomBytes(length + 1), CHUNKED), 413, /length/);
      assert((await ann.offset(location)) < length);
      await deployment.assertAbsent(ann, `beyond ${length}`);
    }
  });

  await t.test("an existing key", async () => {
    await deployment.node.put(ann.objectOf("taken"), "first");
    await answers(ann.post("taken", 4, { body: "meow" }), 409, /exists/);
    await answers(ann.post("taken", 0), 409, /exists/);
    await deployment.assertStored(ann, "taken", "first");
  });

  await t.test("an unknown bucket, with a key that may write anywhere", async () => {
    const admin = ann.with({ token: deployment.adminKey, bucket: "absent" });
    await answers(admin.post("file", 4, { body: "meow" }), 404, /bucket/);
    await deployment.assertAbsent(admin, "file");
  });

  await t.test("an unknown upload", async () => {
    const real = await ann.create("real", 4);
    const other = await ann.create("other", 4);
    const underOtherKey = real.replace(/[^/]+$/, other.split("/").at(-1));
    for (const location of [`${ann.endpoint}/nonsense`, `${real}/more`, underOtherKey]) {
      await answers(ann.send("HEAD", location), 404);
      await answers(ann.patch(location, 0, "meow"), 404);
      await answers(ann.send("DELETE", location), 404);
    }
    assert.equal(await ann.offset(real), 0);
    assert.equal(await ann.offset(other), 0);
  });

  await t.test("a method that tus lacks", async () => {
    const location = await ann.create("unread", 8, { body: "1234" });
    for (const method of ["GET", "PUT", "POST"]) await answers(ann.send(method, location), 405);
    await answers(ann.send("GET", location, { headers: { "x-http-method-override": "DELETE" } }), 405);
    assert.equal(await ann.offset(location), 4);
  });
});

test("an expired upload", async (t) => {
  const deployment = await Deployment.start(t, { flags: ["--upload-expiry-s=3"] });
  const ann = deployment.user("ann");
  const location = await ann.create("expired", 8, { body: "1234" });
  await until("the upload has expired", async () => (await ann.send("HEAD", location)).status === 404);
  await answers(ann.patch(location, 4, "5678"), 404);
  await deployment.assertAbsent(ann, "expired");
});
