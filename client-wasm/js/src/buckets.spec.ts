import assert from "node:assert/strict";
import { test } from "node:test";

import { answer, messageOf, refusal } from "./canned-replies.js";
import { encode } from "./protobuf.js";
import { fetchError, TestBed } from "./test-bed.js";

test("buckets are listed with their settings", async (context) => {
  const bed = await TestBed.start(context, 1);
  const { buckets } = await bed.warmStore();
  bed.intercept = () => answer([1, encode([[1, "a"], [2, "quota = 1"], [3, 1.8e12]])], [1, encode([[1, "b"]])]);
  assert.deepEqual(await buckets.list(), [{ name: "a", config: "quota = 1", created: new Date(1.8e12) }, { name: "b", config: "", created: null }]);
});

test("only standbys are marked", async (context) => {
  const bed = await TestBed.start(context, 1);
  const { buckets } = await bed.warmStore();
  bed.intercept = () => answer([1, encode([[1, "a"]])], [1, encode([[1, "b"]])], [2, "b"]);
  assert.deepEqual((await buckets.list()).map(({ standby }) => standby), [undefined, true]);
});

test("settings get the node's names, while claims and TOML stay as they are", async (context) => {
  const bed = await TestBed.start(context, 1);
  const { buckets } = await bed.warmStore();
  bed.intercept = () => answer();
  const rule = { prefix: "u/{orgId}/", verbs: ["read"], claims: { isStaff: true } } as const;
  await buckets.create("a", { publicRead: true, allow: [{ ...rule, maxSize: "1Mi" }] });
  await buckets.configure("a", "quota = 1");
  const [created, configured] = [await messageOf(bed.requests[0]), await messageOf(bed.requests[1])];
  assert.deepEqual(JSON.parse(created.text(3)), { public_read: true, allow: [{ ...rule, max_size: "1Mi" }] });
  assert.deepEqual([created.number(4), configured.number(4), configured.text(3)], [1, 0, "quota = 1"]);
  for (const config of [undefined, { maxSize: Number.NaN }, { allow: [{ ...rule, claims: { role: undefined } }] }]) {
    await assert.rejects(buckets.configure("a", config as never), { code: "invalid" });
  }
});

test("expiry rules get the node's names, and a filter that JSON would drop is refused", async (context) => {
  const bed = await TestBed.start(context, 1);
  const { buckets } = await bed.warmStore();
  bed.intercept = () => answer();
  await buckets.configure("a", { expire: [{ tags: { isDraft: "yes" }, largerThan: 5, versionsAfter: "1d" }] });
  assert.deepEqual(JSON.parse((await messageOf(bed.requests[0])).text(3)), { expire: [{ tags: { isDraft: "yes" }, larger_than: 5, versions_after: "1d" }] });
  for (const filter of [{ prefix: undefined }, { tags: { kind: undefined } }, { tags: new Map([["kind", "log"]]) }]) {
    await assert.rejects(buckets.configure("a", { expire: [{ ...filter, after: "1d" }] } as never), { code: "invalid" });
  }
});

test("a node of 0.1 reports no changes, and callers of 0.1 still compile", async (context) => {
  const bed = await TestBed.start(context, 1);
  const { buckets } = await bed.warmStore();
  bed.intercept = () => answer();
  const { changes, warnings } = await buckets.create("a");
  const released: Promise<void> = buckets.configure("a", "");
  assert.deepEqual([changes, warnings, await released], [[], [], { changes: [], warnings: [] }]);
});

test("a change is retried under its request id", async (context) => {
  const bed = await TestBed.start(context);
  const { buckets } = await bed.warmStore();
  bed.intercept = () => (bed.requests.length === 1 ? Promise.reject(fetchError("ECONNRESET", "read")) : answer());
  await buckets.delete("a");
  const [first, second] = (await Promise.all(bed.requests.map(messageOf))).map((message) => message.repeated(1)[0]);
  assert.equal(first?.length, 16);
  assert.deepEqual(first, second);
});

test("an error that wraps a node's refusal names its request once", async (context) => {
  const bed = await TestBed.start(context);
  const store = await bed.warmStore();
  bed.intercept = () => {
    const response = refusal("forbidden");
    response.headers.set("x-request-id", "r1");
    return bed.requests.length === 1 ? Promise.reject(fetchError("ECONNRESET", "read")) : response;
  };
  for (const call of [() => store.buckets.delete("a"), () => store.delete("k")]) {
    bed.requests.length = 0;
    await assert.rejects(call(), { code: "outcome-unknown", requestId: "r1", message: /^(?!.*r1.*r1).* \(request id r1\)$/ });
  }
});

test("a change's outcome is unknown only if a request may have been carried out", async (context) => {
  const bed = await TestBed.start(context);
  const { buckets } = await bed.warmStore();
  bed.intercept = () => (bed.requests.length === 1 ? Promise.reject(fetchError("ECONNRESET", "read")) : refusal("forbidden"));
  await assert.rejects(buckets.delete("a"), { code: "outcome-unknown" });
  await assert.rejects(buckets.delete("a"), { code: "forbidden" });
  bed.hold("DeleteBucket");
  await assert.rejects(buckets.delete("a", { timeout: 500 }), { code: "outcome-unknown" });
  bed.intercept = () => Promise.reject(fetchError("ECONNREFUSED", "connect"));
  await assert.rejects(buckets.delete("a", { timeout: 500 }), { code: "network" });
});
