import assert from "node:assert/strict";
import { test } from "node:test";

import type { StoreError } from "./inline.js";
import { fetchError, TestBed, times, until } from "./test-bed.js";

const codeOf = (call: Promise<unknown>): Promise<string> => call.then(() => "ok", (error: StoreError) => error.code);

test("2,000 concurrent puts and gets succeed in few requests", async (context) => {
  const bed = await TestBed.start(context);
  const store = bed.store();
  const keys = times(2_000, (at) => `k${at}`);
  const { signal } = new AbortController();
  assert.deepEqual((await Promise.all(keys.map((key) => store.put(key, key, { signal })))).map(({ key }) => key), keys);
  assert.deepEqual(await Promise.all(keys.map(async (key) => (await store.get(key, { signal })).text())), keys);
  assert.ok(bed.requests.length < 100, `${bed.requests.length} requests`);
});

test("a lone call leaves as a plain request within the same task", async (context) => {
  const bed = await TestBed.start(context);
  const store = await bed.warmStore();
  const calls = [store.put("k", "new"), store.get("k")];
  await new Promise(setImmediate);
  assert.deepEqual(bed.requests.map(({ method }) => method).sort(), ["Get", "Put"]);
  await Promise.all(calls);
});

test("calls that trickle in while the queue is full are coalesced too", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  const release = bed.hold("Put", "PutMany");
  const puts = [];
  for (let at = 0; at < 200; at += 1) {
    puts.push(store.put(`k${at}`, "x"));
    await new Promise(setImmediate);
  }
  release();
  await Promise.all(puts);
  assert.ok(bed.requests.length < 60, `${bed.requests.length} requests`);
});

test("each call of a batch has its own condition, range and error", async (context) => {
  const bed = await TestBed.start(context);
  const store = await bed.warmStore();
  const puts = [store.put("a", "1", { ifMatch: null }), store.put("k", "2", { ifMatch: null }), store.put("..", "3")];
  assert.deepEqual(await Promise.all(puts.map(codeOf)), ["ok", "condition-failed", "invalid"]);
  const part = store.get("k", { range: { suffix: 2 } });
  const gets = [store.get("none"), store.get("k", { ifMatch: "1-1-ff-a" }), store.get("k", { range: { start: 9 } })];
  assert.deepEqual(await Promise.all(gets.map(codeOf)), ["not-found", "condition-failed", "range"]);
  assert.equal(await (await part).text(), "ld");
  assert.deepEqual([...new Set(bed.requests.map(({ method }) => method))], ["PutMany", "GetMany"]);
});

test("an aborted call leaves its batch, and is not sent again", async (context) => {
  const bed = await TestBed.start(context);
  const store = await bed.warmStore();
  const reason = new Error("enough");
  bed.intercept = () => {
    bed.intercept = ({ forward }) => forward();
    aborted.abort(reason);
    throw fetchError("ECONNRESET", "read");
  };
  const [aborted, kept] = [store.put("aborted", "1"), store.put("kept", "2")];
  await assert.rejects(aborted, reason);
  assert.equal((await kept).key, "kept");
  assert.equal(bed.cluster.objects.has("aborted"), false);
});

test("a batch is cancelled with its last call", async (context) => {
  const bed = await TestBed.start(context);
  const store = await bed.warmStore();
  bed.hold("GetMany");
  const controller = new AbortController();
  const gets = times(3, () => assert.rejects(store.get("k", { signal: controller.signal }), { name: "AbortError" }));
  await until(() => bed.requests.length > 0);
  controller.abort();
  await Promise.all(gets);
  assert.ok(bed.requests.every(({ signal }) => signal?.aborted));
});

test("a timeout ends only its own call, which may have happened under its own op id", async (context) => {
  const bed = await TestBed.start(context);
  const store = await bed.warmStore();
  const release = bed.hold("Put", "PutMany");
  const patient = store.put("patient", "x");
  const errors = await Promise.all(["a", "b"].map((key) =>
    store.put(key, "x", { timeout: 300 }).then(() => assert.fail("stored"), (error: StoreError) => error)));
  assert.deepEqual(errors.map(({ code, key }) => [code, key]), [["outcome-unknown", "a"], ["outcome-unknown", "b"]]);
  assert.notEqual(errors[0]?.operation, errors[1]?.operation);
  release();
  await patient;
});

for (const mode of ["hangs", "silent", "breaks-off", "acts-then-breaks-off", "unavailable", "restarted"] as const) {
  test(`a node that is ${mode} fails no call of a batch`, async (context) => {
    const bed = await TestBed.start(context);
    const [writer, reader] = [await bed.warmStore(), await bed.warmStore()];
    Object.assign(bed.cluster.nodes[0] ?? {}, { mode });
    await Promise.all(times(600, (at) => writer.put(`k${at}`, "x")));
    await Promise.all(times(600, (at) => reader.get(`k${at}`)));
    assert.ok(bed.requests.length < 60, `${bed.requests.length} requests`);
  });
}

test("nodes at feature level 1 get no body prefix, and a few gets are not coalesced for them", async (context) => {
  const bed = await TestBed.start(context);
  bed.cluster.featureLevel = 1;
  const store = await bed.warmStore();
  await Promise.all([store.put("full", new Uint8Array(1 << 20)), ...times(20, () => store.get("k"))]);
  assert.deepEqual(bed.seen.filter(({ method, headers }) => method === "GetMany" || "x-holdfast-body-prefix" in headers), []);
});

test("a batch stays within 1 MiB, heads included", async (context) => {
  const bed = await TestBed.start(context);
  const metadata = { filler: "x".repeat(2_000) };
  const puts = await bed.store().putMany(times(500, (at) => ({ key: `k${at}`, body: new Uint8Array(4_000), metadata })));
  assert.ok(puts.every(({ ok }) => ok));
  const largest = Math.max(...bed.requests.map(({ bytes }) => bytes));
  assert.ok(largest > 1_000_000 && largest <= 1 << 20, `${largest} bytes`);
});

test("calls whose batch exceeds a proxy's limit succeed alone", async (context) => {
  const bed = await TestBed.start(context);
  const store = await bed.warmStore();
  bed.intercept = ({ bytes, forward }) => (bytes > 5_000 ? new Response("", { status: 413 }) : forward());
  const puts = [3_000, 3_000, 6_000].map((size, at) => codeOf(store.put(`k${at}`, new Uint8Array(size))));
  assert.deepEqual(await Promise.all(puts), ["ok", "ok", "too-large"]);
});
