// The package by itself against a real node, for what the console's views do not reach.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Admin, AdminError } from "../../js/dist/admin.js";
import { Store, StoreError } from "../../js/dist/inline.js";
import { initSecrets, startNode, until } from "./nodes.mjs";

test("the package on a secured node", async (t) => {
  const { flag, token } = initSecrets();
  const node = await startNode(t, [flag]);
  const options = { endpoints: node.url, bucket: "photos" };
  const store = new Store({ ...options, token });
  await store.put("taken", "x");

  /** @param {unknown} error @param {string} method */
  const assertLogged = async (error, method) => {
    assert(error instanceof StoreError || error instanceof AdminError, `${method}: ${error}`);
    const { message, requestId = "none" } = error;
    assert.match(requestId, /^[0-9a-f]{16}$/, `${method}: ${message}`);
    assert.deepEqual(message.split(` (request id ${requestId})`).slice(1), [""], message);
    await until(() => node.log().includes(requestId));
    assert.match(node.log(), new RegExp(`${requestId}.*method="${method}"`));
  };

  await t.test("an error names its request in the node's log", async () => {
    const admin = new Admin({ endpoints: node.url });
    const calls = {
      "Objects/Get": () => store.get("absent"),
      "Objects/Put": () => store.put("taken", "y", { ifNoneMatch: "*" }),
      "Chunks/Begin": () => store.put("taken", new Uint8Array(2 << 20), { ifNoneMatch: "*" }),
      "Access/PutBucket": () => store.buckets.configure("photos", "nonsense = 1"),
      "Access/ListKeys": () => admin.listKeys(),
      "Watch/Watch": () => new Store({ ...options, token: "wrong" }).watch()[Symbol.asyncIterator]().next(),
      GET: () => admin.metrics(),
    };
    const failing = Object.entries(calls).map(async ([method, call]) =>
      assertLogged(await call().catch((/** @type {unknown} */ error) => error), method),
    );
    await Promise.all(failing);
  });

  await t.test("so does the error of one item in a batch", async () => {
    const [, got] = await store.getMany(["taken", "absent"]);
    await assertLogged(got?.ok || got?.error, "Objects/GetMany");
    const [, put] = await store.putMany(["new", "taken"].map((key) => ({ key, body: "", ifMatch: null })));
    await assertLogged(put?.ok || put?.error, "Objects/PutMany");
  });

  await t.test("a denied watch has the id of its stream", async () => {
    const named = new Store({ ...options, headers: { "x-request-id": "mine" } });
    await assert.rejects(named.watch()[Symbol.asyncIterator]().next(), { requestId: "mine" });
  });

  await t.test("new bucket settings report their changes and warnings", async () => {
    const { changes, warnings } = await store.buckets.create("notes", { allow: [{ prefix: "a ", verbs: ["read"] }] });
    assert.deepEqual(changes, ["created bucket notes", 'added rule: users of "default" may read under "a "']);
    assert.match(warnings.join("\n"), /^rule 1: the prefix "a " has a space/m);
  });

  await t.test("an imported backup key keeps its expiry, and only reads", async () => {
    const admin = new Admin({ endpoints: node.url, token });
    const expires = new Date(Date.now() + 86_400_000);
    const key = await admin.importKey({ name: "nightly", role: "backup", expires, accessKeyId: "nightly", secretAccessKey: "kept-from-minio" });
    assert.deepEqual((await admin.listKeys()).map((each) => [each.role, each.expires]), [["backup", expires]]);
    const backup = new Store({ ...options, token: key.token });
    assert.equal((await backup.head("taken"))?.size, 1);
    await assert.rejects(backup.delete("taken"), { code: "forbidden" });
  });

  await t.test("a listed key is copied with its role, scopes and expiry", async () => {
    const admin = new Admin({ endpoints: node.url, token });
    const listed = async () => (await admin.listKeys()).map(({ id: _id, accessKeyId: _accessKeyId, created: _created, ...rest }) => rest);
    await admin.createKey({ name: "shop", scopes: [{ bucket: "photos", verbs: ["read"] }, { bucket: "logs", prefix: "shop/" }] });
    for (const key of await listed()) {
      const copy = { ...key, name: `${key.name}-copy` };
      await admin.createKey(copy);
      assert.deepEqual((await listed()).find(({ name }) => name === copy.name), copy);
    }
  });

  await t.test("endpoints may have a capital scheme, a final slash, commas and empty entries", async () => {
    const typed = `${node.url.toUpperCase()}/`;
    for (const endpoints of [typed, `${typed},`, `${typed}, ${node.url},,`, [typed, "", " "]]) {
      const [each, admin] = [new Store({ ...options, endpoints, token }), new Admin({ endpoints, token })];
      assert.equal((await each.get("taken")).url, `${node.url}/o/photos/taken`);
      assert.equal((await admin.status()).nodes.length, 1);
      assert.notEqual((await admin.metrics(typed)).length, 0);
    }
    await assert.rejects(new Store({ ...options, endpoints: "," }).get("taken"), { code: "invalid" });
    assert.throws(() => new Admin({ endpoints: [""] }), { code: "invalid" });
  });

  await t.test("setMetadata takes options in either argument", async () => {
    const stale = { ifMatch: (await store.put("tagged", "x")).version };
    assert.deepEqual((await store.setMetadata("tagged", { metadata: { a: "1" } }, stale)).metadata, { a: "1" });
    const [erase, failed] = [{ metadata: {} }, { code: "condition-failed" }];
    await assert.rejects(store.setMetadata("tagged", erase, stale), failed);
    await assert.rejects(store.setMetadata("tagged", { ...erase, ...stale }), failed);
    await assert.rejects(store.setMetadata("tagged", { ...erase, ...stale }, Object({ ifMatch: undefined })), failed);
    await assert.rejects(store.setMetadata("tagged", erase, { signal: AbortSignal.abort() }), { name: "AbortError" });
    assert.deepEqual((await store.head("tagged"))?.metadata, { a: "1" });
  });

  await t.test("a dry run of deletePrefix only counts", async () => {
    await store.putMany(["dry/a", "dry/b/c"].map((key) => ({ key, body: "" })));
    assert.equal(await store.deletePrefix("dry/", { dryRun: true }), 2);
    assert.equal(await store.deletePrefix("dry/", { dryRun: false }), 2);
    assert.equal(await store.deletePrefix("dry/", { dryRun: true }), 0);
  });

  await t.test("a refused copy or rename names both keys", async () => {
    const stale = { fromVersion: (await store.put("old", "1")).version };
    await store.put("old", "2");
    const expected = { key: "moved", message: /\(source "old", target "moved"\) \(request id \w+\)$/ };
    await assert.rejects(store.copy("old", "moved", stale), expected);
    await assert.rejects(store.rename("old", "moved", stale), expected);
    await assert.rejects(store.rename("absent", "moved"), { key: "absent", message: /\(key "absent"\)/ });
  });

  await t.test("an error without a response has no id", async () => {
    await assert.rejects(store.deletePrefix(""), { requestId: undefined, message: /confirm$/ });
  });
});
