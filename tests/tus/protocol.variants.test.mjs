// The requests and extensions of tus, and the objects that they make.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";

import { Upload } from "tus-js-client";

import { bearer } from "../harness/secured-node.mjs";
import { MIB } from "../harness/server.mjs";
import { resume, upload } from "./harness/clients.mjs";
import { BUCKET, Deployment } from "./harness/deployment.mjs";
import { answers, encodeMetadata } from "./harness/sender.mjs";

const DAY_MS = 86_400_000;
const UPSERT = { headers: { "x-upsert": "true" } };

test("the tus protocol", async (t) => {
  const deployment = await Deployment.start(t);
  const { node } = deployment;
  const ann = deployment.user("ann");

  await t.test("OPTIONS names the version, the extensions and the largest size, to anyone", async () => {
    const anonymous = ann.with({ token: undefined });
    const { headers } = await answers(anonymous.send("OPTIONS", ann.endpoint, { headers: { "tus-resumable": undefined } }), 204);
    assert.equal(headers["tus-version"], "1.0.0");
    assert.deepEqual(headers["tus-extension"].split(",").sort(), ["creation", "creation-with-upload", "expiration", "termination"]);
    assert.equal(Number(headers["tus-max-size"]), 100 * 1024 * MIB);
  });

  await t.test("POST answers an absolute URL and an expiry, and HEAD describes the upload", async () => {
    const beforeMs = Date.now();
    const created = await answers(ann.post("described", 10), 201);
    const { location } = created.headers;
    assert(location.startsWith(`${ann.endpoint}/`), location);
    // The header has whole seconds.
    const createdMs = Date.parse(created.headers["upload-expires"]) - DAY_MS;
    assert(beforeMs - 1000 <= createdMs && createdMs <= Date.now(), created.headers["upload-expires"]);

    await ann.append(location, 0, "1234");
    const { headers } = await answers(ann.send("HEAD", location), 200);
    assert.equal(headers["upload-offset"], "4");
    assert.equal(headers["upload-length"], "10");
    assert.equal(headers["upload-metadata"], encodeMetadata(ann.metadataOf("described")));
    assert.match(headers["cache-control"], /no-store/);
    await deployment.assertAbsent(ann, "described");
  });

  await t.test("the endpoint may end with a slash", async () => {
    await upload(ann, "slash", Buffer.from("meow"), { endpoint: `${ann.endpoint}/` });
    await deployment.assertStored(ann, "slash", "meow");
  });

  await t.test("chunks need not be equal or aligned, and ranges cross them", async () => {
    const sizes = [1, MIB - 1, 0, MIB, 3, MIB + 1, 9 * MIB + 5, 7];
    const bytes = randomBytes(sizes.reduce((sum, size) => sum + size));
    const location = await ann.create("uneven", bytes.length);
    let offset = 0;
    for (const size of sizes) {
      await ann.append(location, offset, bytes.subarray(offset, offset + size));
      offset += size;
    }
    await deployment.assertStored(ann, "uneven", bytes);
    const range = await node.object("GET", ann.objectOf("uneven"), { headers: { range: `bytes=${2 * MIB - 2}-${2 * MIB + 9}` } });
    assert.deepEqual(range.bytes, bytes.subarray(2 * MIB - 2, 2 * MIB + 10));
  });

  await t.test("one request makes the object that a put makes", async () => {
    for (const size of [1, MIB, MIB + 1, 8 * MIB, 17 * MIB + 3]) {
      const bytes = randomBytes(size);
      const { requests } = await upload(ann, `whole-${size}`, bytes);
      assert.deepEqual(requests, ["POST 201", "PATCH 204"]);
      await deployment.assertStored(ann, `whole-${size}`, bytes);
      await node.put(`${BUCKET}/put`, bytes);
      const uploaded = await node.json("stat", ann.objectOf(`whole-${size}`));
      const put = await node.json("stat", `${BUCKET}/put`);
      assert.match(put.blake3, /^[0-9a-f]{64}$/);
      assert.equal(uploaded.blake3, put.blake3);
      assert.equal(uploaded.owner, "user:default:ann");
    }
  });

  await t.test("a body need not announce its size", async () => {
    const bytes = randomBytes(2 * MIB + 1);
    const location = await ann.create("chunked", bytes.length);
    await answers(ann.patch(location, 0, bytes.subarray(0, 5), { "transfer-encoding": "chunked" }), 204);
    await answers(ann.patch(location, 5, bytes.subarray(5), { "transfer-encoding": "chunked" }), 204);
    await deployment.assertStored(ann, "chunked", bytes);
  });

  await t.test("a length of 0 makes the object during the POST", async () => {
    const { location, requests } = await upload(ann, "empty", Buffer.alloc(0));
    assert.deepEqual(requests, ["POST 201"]);
    await deployment.assertStored(ann, "empty", "");
    assert.equal(await ann.offset(location), 0);
    await upload(ann, "empty too", Buffer.alloc(0), { uploadDataDuringCreation: true });
    await deployment.assertStored(ann, "empty too", "");
  });

  await t.test("an empty body needs no type, even if its size is not announced", async () => {
    const location = await ann.create("unannounced", 4, { headers: { "transfer-encoding": "chunked" } });
    assert.equal(await ann.offset(location), 0);
  });

  await t.test("the POST may carry the whole file, or its first chunk", async () => {
    const bytes = randomBytes(MIB + 9);
    const whole = await upload(ann, "at once", bytes, { uploadDataDuringCreation: true });
    assert.deepEqual(whole.requests, ["POST 201"]);
    await deployment.assertStored(ann, "at once", bytes);
    const chunked = await upload(ann, "at first", bytes, { uploadDataDuringCreation: true, chunkSize: 700_001 });
    assert.deepEqual(chunked.requests, ["POST 201", "PATCH 204"]);
    await deployment.assertStored(ann, "at first", bytes);
  });

  await t.test("X-HTTP-Method-Override works on tus's routes, and on no other", async () => {
    const { requests } = await upload(ann, "overridden", Buffer.from("meow"), { overridePatchMethod: true, chunkSize: 3 });
    assert.deepEqual(requests, ["POST 201", "POST 204", "POST 204"]);
    const headers = { "x-http-method-override": "DELETE" };
    const elsewhere = await node.object("POST", ann.objectOf("overridden"), { headers });
    assert.equal(elsewhere.status, 405);
    await deployment.assertStored(ann, "overridden", "meow");

    const location = await ann.create("ended by POST", 4);
    await answers(ann.send("POST", location, { headers }), 204);
    await answers(ann.send("HEAD", location), 404);
  });

  await t.test("termination ends an upload", async () => {
    const location = await ann.create("terminated", 8);
    await ann.append(location, 0, "1234");
    await Upload.terminate(location, { headers: bearer(ann.token), retryDelays: null });
    await answers(ann.send("HEAD", location), 404);
    await answers(ann.patch(location, 4, "5678"), 404);
    await answers(ann.send("DELETE", location), 404);
    await deployment.assertAbsent(ann, "terminated");
  });

  await t.test("a finished upload keeps its full offset, and no further request changes its object", async () => {
    const bytes = Buffer.from("meow");
    const { location } = await upload(ann, "finished", bytes);
    const { headers } = await deployment.assertStored(ann, "finished", bytes);
    assert.deepEqual((await resume(ann, location, bytes)).requests, ["HEAD 200"]);
    await answers(ann.patch(location, 0, "woof"), 409);
    await answers(ann.patch(location, 4, "!"), 413);
    await ann.append(location, 4, "");
    await answers(ann.send("DELETE", location), 404);
    const afterwards = await deployment.assertStored(ann, "finished", bytes);
    assert.equal(afterwards.headers.get("etag"), headers.get("etag"));
  });

  await t.test("asking for a finished upload does not bring back its deleted object", async () => {
    const { location } = await upload(ann, "deleted", Buffer.from("meow"), UPSERT);
    await deployment.cli.run("rm", ann.objectOf("deleted"));
    await answers(ann.send("HEAD", location), 404);
    await deployment.assertAbsent(ann, "deleted");
  });

  await t.test("only x-upsert replaces, and the old object stays until the last byte", async () => {
    await node.put(ann.objectOf("avatar"), "old");
    await answers(ann.post("avatar", 3, { headers: { "x-upsert": "false" } }), 409, /x-upsert/);
    const location = await ann.create("avatar", 3, UPSERT);
    await ann.append(location, 0, "ne");
    await deployment.assertStored(ann, "avatar", "old");
    await ann.append(location, 2, "w");
    await deployment.assertStored(ann, "avatar", "new");
  });

  await t.test("metadata becomes the object's, and a client's own names are ignored", async () => {
    const metadata = { contentType: "image/heic", filetype: "text/html", cacheControl: "3600", metadata: '{"place":"Köln"}', filename: "x", empty: "" };
    await upload(ann, "described.bin", Buffer.from("meow"), { metadata });
    const { headers } = await deployment.assertStored(ann, "described.bin", "meow");
    assert.equal(headers.get("content-type"), "image/heic");
    assert.match(headers.get("cache-control"), /max-age=3600/);
    assert.deepEqual((await node.json("stat", ann.objectOf("described.bin"))).metadata, { place: "Köln" });
  });

  await t.test("filetype stands in for contentType", async () => {
    await upload(ann, "typed", Buffer.from("meow"), { metadata: { filetype: "audio/ogg" } });
    const { headers } = await deployment.assertStored(ann, "typed", "meow");
    assert.equal(headers.get("content-type"), "audio/ogg");
  });

  await t.test("keys that are hard to write", async () => {
    const longest = "k".repeat(1024 - ann.folder.length);
    for (const name of ["a//b", "100% ?#&+;.txt", "a%2Fb", "中文/🦀", "back\\slash", "<b>", "folder/", longest]) {
      await upload(ann, name, Buffer.from(name), { chunkSize: 600 });
      await deployment.assertStored(ann, name, name);
    }
  });

  await t.test("the most metadata fits beside the longest key", async () => {
    const name = "m".repeat(1024 - ann.folder.length);
    const metadata = { note: "ü".repeat(1022) };
    await upload(ann, name, Buffer.from("meow"), { metadata: { metadata: JSON.stringify(metadata) } });
    assert.deepEqual((await node.json("stat", ann.objectOf(name))).metadata, metadata);
  });
});
