/** Usage and quota figures from nodes that are counting, or too old. tests/browser/watch/limits.mjs uses real nodes. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { answer, refusal } from "./canned-replies.js";
import { CONTENT_TYPE } from "./grpc-web.js";
import { encode, type Field } from "./protobuf.js";
import { TestBed } from "./test-bed.js";

const quota = (prefix: string, limit: number, used: number): Field => [5, encode([[1, prefix], [2, limit], [3, used]])];
const unimplemented = (): Response => new Response(null, { headers: { "content-type": CONTENT_TYPE, "grpc-status": "12" } });

test("usage waits while nodes count, and its quota is the one with the fewest bytes left", async (context) => {
  const bed = await TestBed.start(context);
  const store = await bed.warmStore();
  const counted: Field[] = [[1, 2], [2, 5e9], quota("a/", 10, 3), quota("", 100, 98), [6, 0]];
  bed.intercept = ({ method, forward }) => (method !== "Get" ? forward() : bed.requests.length < 8 ? refusal("unavailable") : answer(...counted));
  const { objects, bytes, quota: tightest, maxSize } = await store.usage("a/");
  assert.deepEqual([objects, bytes, tightest, maxSize], [2, 5e9, { prefix: "", limit: 100, used: 98 }, 0]);
});

test("usage passes over old nodes, and says so if all are", async (context) => {
  const bed = await TestBed.start(context);
  const store = await bed.warmStore();
  for (const upgraded of bed.cluster.urls) {
    bed.intercept = ({ method, url, forward }) => (method !== "Get" ? forward() : url.startsWith(`${upgraded}/`) ? answer([1, 7]) : unimplemented());
    assert.equal((await store.usage()).objects, 7);
  }
  bed.intercept = ({ method, forward }) => (method === "Get" ? unimplemented() : forward());
  await assert.rejects(store.usage(), { code: "invalid", message: /too old/ });
});

test("an old node's quota error has no figures", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  bed.intercept = () => refusal("quota-exceeded");
  await assert.rejects(store.put("k", "v"), { code: "quota-exceeded", limit: undefined, used: undefined });
});
