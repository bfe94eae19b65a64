import assert from "node:assert/strict";
import { test } from "node:test";
import { runInNewContext } from "node:vm";

import { ref } from "@vue/reactivity";

import { conditionOf } from "./conditions.js";
import { endpointsOf } from "./endpoints.js";
import type { PutBody } from "./inline.js";
import { TestBed } from "./test-bed.js";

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
    [(options) => store.put("k", "x", options), { upsert: false }, /"upsert".*ifNoneMatch: "\*"/],
    [(options) => store.put("k", "x", options), { "Cache-Control": "" }, /"cacheControl"/],
    [(options) => store.putMany([{ key: "k", body: "x", ...options }]), { type: "" }, /"contentType"/],
    [(options) => store.copy("k", "l", options), { overwrite: false }, /ifNoneMatch/],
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
