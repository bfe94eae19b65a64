/** Lost and late requests around a chunked upload. tests/browser/watch/limits.mjs has the refusals of real nodes. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { refusal } from "./canned-replies.js";
import { CONTENT_TYPE } from "./grpc-web.js";
import { TestBed, until } from "./test-bed.js";

const LARGE = new Uint8Array((1 << 20) + 1);
const film = (): File => new File([LARGE], "film.webm", { lastModified: 5 });

test("only a node's refusal of Begin ends a put", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  const unimplemented = () => new Response(null, { headers: { "content-type": CONTENT_TYPE, "grpc-status": "12" } });
  for (const reply of [unimplemented, () => new Response(null, { status: 403 }), () => refusal("unavailable")]) {
    bed.intercept = ({ method, forward }) => (method === "Begin" ? reply() : forward());
    assert.equal((await store.put("k", LARGE, { timeout: 1_500 })).size, LARGE.length);
  }
});

test("a resumed upload is not checked as a new one", async (context) => {
  const bed = await TestBed.start(context, 1);
  bed.intercept = ({ method, forward }) => (method === "Complete" ? refusal("unauthenticated") : forward());
  await assert.rejects(bed.store().put("k", film()), { code: "unauthenticated" });
  bed.intercept = ({ method, forward }) => (method === "Begin" ? refusal("quota-exceeded") : forward());
  assert.equal((await bed.store().put("k", film())).size, LARGE.length);
});

test("a refused upload is aborted before its put rejects", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  for (const code of ["quota-exceeded", "too-large", "forbidden", "condition-failed"] as const) {
    bed.intercept = ({ method, forward }) => (method === "Complete" ? refusal(code) : forward());
    await assert.rejects(store.put("k", film()), { code });
    assert.deepEqual([bed.requests.at(-1)?.method, bed.cluster.uploads.size], ["Abort", 0]);
  }
});

test("a chunk that arrives after the Abort is given up too", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  bed.intercept = async ({ method, forward }) => {
    if (method === "Write") {
      return new Promise(() => undefined);
    }
    const response = await forward();
    const [write] = bed.requests.filter((request) => request.method === "Write");
    if (method === "Abort" && write !== undefined && bed.requests.filter((request) => request.method === "Abort").length === 1) {
      await fetch(write.url, { method: "POST", headers: write.headers, body: write.body });
    }
    return response;
  };
  const put = store.put("k", film());
  await until(() => bed.requests.some(({ method }) => method === "Write"));
  put.abort();
  await assert.rejects(put, { name: "AbortError" });
  await until(() => bed.cluster.uploads.size === 1);
  await store.close();
  assert.deepEqual([bed.seen.filter(({ method }) => method === "Chunks/Write").length, bed.cluster.uploads.size], [1, 0]);
});

test("only its own user's put of the same file stops the second Abort", async (context) => {
  for (const [token, aborts] of [["hfk_ann_2", 1], ["hfk_bob_1", 2]] as const) {
    const bed = await TestBed.start(context, 1);
    const [store, file] = [await bed.warmStore({ token: "hfk_ann_1" }), film()];
    const release = bed.hold("Write");
    const put = store.put("k", file);
    await until(() => bed.requests.some(({ method }) => method === "Write"));
    put.abort();
    await assert.rejects(put, { name: "AbortError" });
    await until(() => bed.seen.some(({ method }) => method === "Chunks/Abort"));
    release();
    await store.withToken(token).put("k", file);
    await store.close();
    assert.equal(bed.requests.filter(({ method }) => method === "Abort").length, aborts);
  }
});

test("close keeps a file's chunks for resuming, and aborts an upload that cannot resume", async (context) => {
  for (const [body, uploads] of [[film(), 1], [LARGE, 0]] as const) {
    const bed = await TestBed.start(context, 1);
    const store = await bed.warmStore({ token: "t" });
    const put = store.put("k", body, { onProgress: ({ loaded }) => loaded === LARGE.length && put.pause() });
    const refused = assert.rejects(put, { code: "closed" });
    await until(() => [...bed.cluster.uploads.values()][0]?.size === 2);
    await Promise.all([store.close(), refused]);
    assert.equal(bed.cluster.uploads.size, uploads);
    assert(bed.seen.every(({ headers }) => headers.authorization === "Bearer t"));
  }
});
