// Habits of apps that were written for MinIO: hidden buckets, keys with a leading slash, and presigned URLs that name their Cache-Control.

import assert from "node:assert/strict";
import { test } from "node:test";

import { answers } from "../harness/objects.mjs";
import { send } from "../harness/wire.mjs";
import { element, withDigest, xml } from "./requests.mjs";
import { allow, deny, policy, Store, secretOf } from "./stores.mjs";

const DENIED = "403 AccessDenied";

function deleteObjects(wire, key, outcome = "200") {
  const body = xml("Delete Object Key", key);
  return answers(wire.send("POST", "/files?delete", { body, headers: withDigest({}, body) }), outcome);
}

const copy = (wire, source, path) => wire.send("PUT", path, { headers: { "x-amz-copy-source": source } });

async function uploadInParts(wire, path, body) {
  const upload = `${path}?uploadId=${element("UploadId", (await answers(wire.send("POST", `${path}?uploads`), "200")).body)}`;
  const { headers } = await answers(wire.send("PUT", `${upload}&partNumber=1`, { body }), "200");
  await answers(wire.send("POST", upload, { body: xml("CompleteMultipartUpload Part", xml("PartNumber", 1), xml("ETag", headers.etag)) }), "200");
}

test("habits", async (t) => {
  const store = await Store.start(t);
  const root = store.wire();
  const native = (method, key, body) =>
    send(method, `${store.url}/o/files/${encodeURIComponent(key)}`, { body, headers: { authorization: `Bearer ${secretOf("owner")}` } });
  const stored = async (key) => (await answers(native("GET", key), "200")).body;
  const keys = async (part) => [...(await root.send("GET", "/files")).body.matchAll(/<Key>([^<]*)/g)].map(([, key]) => key).filter((key) => key.includes(part));
  await answers(root.send("PUT", "/files"), "200");

  await t.test("a Deny of every listing hides the bucket from anonymous callers", async () => {
    const everybody = { Principal: "*" };
    const reading = allow("GetObject", "hidden/*", everybody);
    const hiding = allow("GetBucketLocation ListBucket", "hidden", { ...everybody, Effect: "Deny" });
    await answers(root.send("PUT", "/hidden"), "200");
    await answers(root.send("PUT", "/hidden?policy", { body: policy(reading) }), "204");
    await answers(send("GET", `${store.url}/hidden?location`), "200");
    await answers(root.send("PUT", "/hidden?policy", { body: policy(reading, hiding) }), "204");
    await answers(send("GET", `${store.url}/hidden?location`), DENIED);
    assert.match((await send("HEAD", `${store.url}/hidden`)).outcome, /^403/);
    await answers(root.send("GET", "/hidden?location"), "200");
  });

  await t.test("an unknown event is refused in the words that minio-js matches", async () => {
    const { body } = await answers(root.send("GET", "/files?events=bad"), "400 InvalidArgument");
    assert.match(body, /A specified event is not supported for notifications/);
  });

  await t.test("the key /avatars/a is avatars/a", async () => {
    const path = "/files//avatars/a";
    for (const [body, write] of Object.entries({
      put: (body) => answers(root.send("PUT", path, { body }), "200"),
      presigned: (body) => answers(send("PUT", root.presign("PUT", path), { body }), "200"),
      multipart: (body) => uploadInParts(root, path, body),
    })) {
      await write(body);
      assert.deepEqual([await keys("avatars"), await stored("avatars/a")], [["avatars/a"], body]);
    }
    for (const read of [root.send("GET", path), root.send("GET", "/files///avatars/a"), send("GET", root.presign("GET", path))]) {
      assert.equal((await read).body, "multipart");
    }
    await answers(root.send("HEAD", path), "200");
    await answers(copy(root, path, "/files//avatars/b"), "200");
    assert.equal(await stored("avatars/b"), "multipart");
    assert.equal(element("Key", (await deleteObjects(root, "/avatars/a")).body), "/avatars/a");
    await answers(root.send("DELETE", "/files//avatars/b"), "204");
    assert.deepEqual(await keys("avatars"), []);
  });

  await t.test("a plus in a copy's source is a plus", async () => {
    for (const key of ["a+b", "a b"]) await answers(native("PUT", key, key), "200");
    await answers(copy(root, "/files/a+b", "/files/copied"), "200");
    assert.equal(await stored("copied"), "a+b");
  });

  await t.test("the rest of such a key stays as it is", async () => {
    await answers(root.send("PUT", "/files//odd/a%20b%2B%2541%3F%C3%A4", { body: "odd" }), "200");
    assert.equal(await stored("odd/a b+%41?ä"), "odd");
  });

  await t.test("an Allow and a Deny of avatars/* cover it, also if it is stored with the slash", async () => {
    const guard = (actions, more) => policy(allow(actions, "files/*", more), deny(actions, "files/avatars/*", more));
    await Promise.all([
      store.addUsersWith({ guarded: guard("*"), avatars: policy(allow("*", "files/avatars/*")) }),
      answers(root.send("PUT", "/files?policy", { body: guard("GetObject", { Principal: "*" }) }), "204"),
    ]);
    await answers(store.wire("avatars").send("PUT", "/files//avatars/a", { body: "secret" }), "200");
    await answers(native("PUT", "/avatars/old", "secret"), "200");
    const wire = store.wire("guarded");
    await answers(wire.send("PUT", "/files//free"), "200");
    await answers(send("GET", `${store.url}/files//free`), "200");
    for (const key of ["/avatars/a", "//avatars/a", "/avatars/old"]) {
      const path = `/files/${key}`;
      for (const method of ["GET", "PUT", "DELETE"]) await answers(wire.send(method, path), DENIED);
      for (const url of [wire.presign("GET", path), store.url + path]) await answers(send("GET", url), DENIED);
      await answers(send("GET", `${store.url}/o/files/${encodeURIComponent(key)}`), "401");
      await answers(wire.send("POST", `${path}?uploads`), DENIED);
      await answers(copy(wire, path, "/files/free"), DENIED);
      await deleteObjects(wire, key, "200 AccessDenied");
    }
    assert.deepEqual([await stored("avatars/a"), await stored("/avatars/old")], ["secret", "secret"]);
  });

  await t.test("a key that is stored with the slash keeps its name until it is deleted", async () => {
    const path = "/files//kept";
    await answers(native("PUT", "kept", "twin"), "200");
    for (const remove of [() => answers(root.send("DELETE", path), "204"), () => deleteObjects(root, "/kept")]) {
      await answers(native("PUT", "/kept", "old"), "200");
      assert.equal((await root.send("GET", path)).body, "old");
      await answers(root.send("PUT", path, { body: "new" }), "200");
      await answers(copy(root, path, "/files/copy"), "200");
      await uploadInParts(root, path, "parts");
      assert.deepEqual([await stored("copy"), await stored("/kept")], ["new", "parts"]);
      await remove();
      assert.deepEqual([await keys("kept"), await stored("kept")], [["kept"], "twin"]);
    }
  });

  await t.test("a presigned Cache-Control stays as asked only if it keeps caches out", async () => {
    await answers(root.send("PUT", "/files/page", { headers: { "cache-control": "public, max-age=600" } }), "200");
    const served = async (value) => {
      const url = root.presign("GET", `/files/page?response-cache-control=${encodeURIComponent(value)}`);
      return (await answers(send("GET", url), "200")).headers["cache-control"];
    };
    for (const value of ["no-cache", "no-store", "private,no-cache"]) assert.equal(await served(value), value);
    assert.equal(await served("private"), "private, no-cache", "a browser's heuristics would outlast the URL");
    for (const value of ["max-age=60", "public,max-age=60", "no-cache,max-age=60"]) {
      assert.deepEqual((await served(value)).match(/private|public|max-age=60/g).sort(), ["max-age=60", "private"]);
    }
  });

  await t.test("under `holdfast serve` the slash is a part of the key", async () => {
    await store.restartAsServe("plain");
    for (const path of ["/files", "/files//avatars/a"]) await answers(root.send("PUT", path), "200");
    assert.deepEqual(await keys("avatars"), ["/avatars/a"]);
  });

  await t.test("a bucket that has kept the slash goes on doing so under `holdfast server`", async () => {
    await store.restart("plain");
    await answers(root.send("PUT", "/files//avatars/b"), "200");
    assert.deepEqual(await keys("avatars"), ["/avatars/a", "/avatars/b"]);
  });
});
