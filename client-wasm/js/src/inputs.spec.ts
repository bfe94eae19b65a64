import assert from "node:assert/strict";
import { test } from "node:test";
import { runInNewContext } from "node:vm";

import { ref } from "@vue/reactivity";

import { conditionOf } from "./conditions.js";
import { endpointsOf } from "./endpoints.js";
import type { PutBody } from "./inline.js";
import { TestBed } from "./test-bed.js";
import { metadataOf } from "./words.js";

test("ifMatch takes a version, an ETag, * and null, and nothing becomes unconditional", () => {
  for (const [ifMatch, condition] of [["1-a", "1-a"], ['"1-a"', "1-a"], ['W/"1-a"', "1-a"], ["*", "present"], [null, "absent"], ['""', '""']] as const) {
    assert.equal(conditionOf({ ifMatch }), condition);
  }
  for (const ifMatch of ["", "absent", '"present"']) {
    assert.throws(() => conditionOf({ ifMatch }), { code: "invalid" });
  }
});

test("an endpoint's path keeps its commas and capitals", () => {
  assert.deepEqual(endpointsOf("HTTPS://a.test/X,y/,http://b.test"), ["https://a.test/X,y", "http://b.test"]);
});

test("a Store and its Upload work inside Vue's ref()", async (context) => {
  const raw = (await TestBed.start(context)).store();
  const store = ref(raw).value;
  assert.notEqual(store, raw);
  const upload = ref(store.put("k", "x", ref({ metadata: { a: "b" } }).value));
  upload.value.pause();
  upload.value.resume();
  await upload.value;
  await Promise.all([
    store.get("k"), store.head("k"), store.url("k"), store.copy("k", "c"), store.getMany(["k"]), store.putMany([{ key: "m", body: "" }]),
    store.cluster(), store.unfinished(), store.outcome("k", "0".repeat(32)), store.saveTo("k", new WritableStream()),
    store.list()[Symbol.asyncIterator]().next(),
  ]);
  await store.rename("k", "r");
  assert.equal(await store.delete("r"), true);
});

test("bodies from another realm are stored", async (context) => {
  const store = (await TestBed.start(context)).store();
  for (const source of ["new ArrayBuffer(3)", "new Uint8Array(3)", "(async function* () { yield new Uint8Array(3); })()"]) {
    assert.equal((await store.put("k", runInNewContext(source) as PutBody)).size, 3, source);
  }
});

test("an unknown option gets one warning that names the right one", async (context) => {
  const bed = await TestBed.start(context);
  const warn = context.mock.method(console, "warn", () => undefined);
  const store = await bed.warmStore({ timeout: 5_000 });
  const cases: [(options: object) => unknown, object, RegExp][] = [
    [(options) => bed.store(options), { endpoint: "" }, /"endpoint".*"endpoints"/],
    [(options) => store.put("k", "x", options), { upsert: true }, /"upsert".*ifNoneMatch: "\*"/],
    [(options) => store.put("k", "x", options), { "Cache-Control": "" }, /"cacheControl"/],
    [(options) => store.putMany([{ key: "k", body: "x", ...options }]), { type: "" }, /"contentType"/],
    [(options) => store.copy("k", "l", options), { overwrite: true }, /ifNoneMatch/],
    [(options) => store.get("k", options), { abortSignal: null }, /"signal"/],
    [(options) => store.list("", options), { limit: 5 }, /"pageSize"/],
    [(options) => store.delete("l", options), { force: true }, /options are ifMatch, ifNoneMatch, signal, timeout/],
  ];
  for (const [index, [call, options, warning]] of cases.entries()) {
    await call(options);
    await call(options);
    assert.equal(warn.mock.callCount(), index + 1);
    assert.match(String(warn.mock.calls[index]?.arguments[0]), warning);
  }
});

test("an argument of the wrong type is named, and nothing is written", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  const refuses = (call: Promise<unknown>, message: RegExp) => assert.rejects(call, { name: "InvalidError", message });
  for (const metadata of ["abc", 1, ["a"], new Set("a"), new Headers({ a: "1" }), Promise.resolve({})] as never[]) {
    const message = /^the metadata must be a plain object, not (string|number|Array|Set|Headers|Promise)/;
    await refuses(store.put("k", "x", { metadata }), message);
    await refuses(store.putMany([{ key: "k", body: "x", metadata }]).then(([put]) => put?.ok || Promise.reject(put?.error)), message);
    await refuses(store.setMetadata("k", { metadata }), message);
    await refuses(store.update("k", () => "x", { metadata }), message);
  }
  for (const changes of [undefined, null, "abc", new Map()] as never[]) {
    await refuses(store.setMetadata("k", changes), /^the changes must be a plain object/);
  }
  await refuses(store.update("k", "x" as never), /^the updater must be a function, not string/);
  await refuses(store.delete("k", null as never), /^the options of delete must be a plain object, not null/);
  const map = new Map([["a", "1"]]) as never;
  await refuses(store.put("k", "x", { cacheControl: map }), /^cacheControl must be a string, not Map/);
  await refuses(bed.store({ headers: "abc" as never }).head("k"), /headers option/);
  for (const config of [map, { allow: [map] }, { allow: [{ prefix: "", verbs: [], claims: map }] }]) {
    await refuses(store.buckets.configure("b", config), /must be a plain object, not Map/);
  }
  assert.deepEqual(new Set(bed.requests.map(({ method }) => method)), new Set(["Head", "Get"]));
});

test("metadata may be a Map or any object of strings, and empty values mean none", () => {
  for (const source of ["new Map([['a', '1']])", "({ __proto__: null, a: '1' })", "new (class { a = '1' })()"]) {
    assert.deepEqual(metadataOf(runInNewContext(source)), ["a", "1"], source);
  }
  assert.deepEqual([undefined, null, false, "", [], {}].flatMap(metadataOf), []);
});
