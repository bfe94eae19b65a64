/** Views, and what calls still share. isolation.spec.ts checks what they must not. */

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";
import { runInNewContext } from "node:vm";

import { refusal } from "./canned-replies.js";
import { Store } from "./inline.js";
import { isBrowser } from "./runtime.js";
import { TestBed, until } from "./test-bed.js";

test("only pages and their workers count as browsers", () => {
  const [page, worker] = [{ document: {}, location: {} }, { importScripts: {}, location: {} }];
  const browsers = [page, worker, { ...page, process: { env: {} } }];
  const servers = [{}, { location: {} }, { ...page, process }, { ...worker, Deno: {} }, { ...worker, EdgeRuntime: "edge" }];
  assert.deepEqual([...browsers, ...servers].filter((globals) => runInNewContext(`(${isBrowser})()`, globals)), browsers);
});

test("a view shares its store's topology, but not its credentials", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore({ token: "admin", headers: { Authorization: "admin", "x-proxy": "1" } });
  bed.hold("Topology");
  for (const token of ["ann", undefined, null]) {
    const view = new Proxy(store, {}).withToken(token);
    assert(view instanceof Store);
    await view.put("k", "v");
  }
  assert.deepEqual(bed.seen.map(({ headers }) => [headers.authorization, headers["x-proxy"]]), [["Bearer ann", "1"], [undefined, "1"], [undefined, "1"]]);
});

test("a view closes alone or with its store, which keeps no idle view alive", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  const [closing, idle, busy] = [store.withToken("a"), store.withToken("b"), store.withToken("c").withToken("d")];
  await closing.close();
  await assert.rejects(closing.get("k"), { code: "closed" });
  await Promise.all([store.get("k"), idle.get("k"), idle.put("k", "v")]);
  await until(() => getEventListeners(store.identity().closed, "abort").length === 0);
  bed.hold("Head");
  const running = assert.rejects(busy.head("k"), { code: "closed" });
  await until(() => bed.requests.at(-1)?.method === "Head");
  await Promise.all([store.close(), running, assert.rejects(idle.get("k"), { code: "closed" })]);
});

test("calls share a batch only with an identical token, which on a server must be fixed", async (context) => {
  const bed = await TestBed.start(context, 1);
  let count = 0;
  for (const [store, expected] of [
    [bed.store().withToken("t"), "PutMany"],
    [bed.store({ token: () => "t", singleUser: true }), "PutMany"],
    [bed.store({ token: () => `hfk_ann_${count++}`, singleUser: true }), "Put,Put"],
    [bed.store({ token: () => "t" }), "Put,Put"],
    [bed.store({ headers: () => ({}) }).withToken("t"), "Put,Put"],
  ] as const) {
    await store.putMany([{ key: "a", body: "" }, { key: "b", body: "" }]);
    await Promise.all([store.put("a", ""), store.put("b", "")]);
    assert.equal(bed.requests.splice(0).map(({ method }) => method).join(), `PutMany,${expected}`);
  }
});

test("on a server, a call that began without a token adopts none", async (context) => {
  const bed = await TestBed.start(context, 1);
  bed.intercept = ({ method, forward }) => (method === "Head" ? refusal("unauthenticated") : forward());
  for (const [first, message] of [[() => undefined, /singleUser: true/], [() => assert.fail(), /threw/]] as const) {
    let calls = 0;
    await assert.rejects(bed.store({ token: () => (calls++ === 0 ? first() : "t") }).head("k"), { code: "unauthenticated", message });
  }
  assert.deepEqual(bed.requests.map(({ headers }) => headers.get("authorization")), [null]);
});
