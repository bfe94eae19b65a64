import assert from "node:assert/strict";
import { test } from "node:test";

import { answer, messageOf } from "./canned-replies.js";
import { InvalidError } from "./inline.js";
import { TestBed } from "./test-bed.js";

test("a signed URL has the node's token, or none on an open cluster", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  let token = "hfs_abc";
  bed.intercept = ({ method, forward }) => (method === "Sign" ? answer([1, token]) : forward());
  const url = await store.signedUrl("a/b #", { expiresIn: 1_500, verbs: ["read", "create"], maxSize: 2 ** 33, download: "x&y" });
  assert.equal(url, `${bed.cluster.urls[0]}/o/b/a/b%20%23?token=hfs_abc&download=x%26y`);
  const sent = await messageOf(bed.requests[0]);
  assert.deepEqual([sent.text(1), sent.text(2), sent.repeated(3).length, sent.number(4), sent.number(5)], ["b", "a/b #", 2, 2, 2 ** 33]);
  await assert.rejects(store.signedUrl("k", { width: 9 }), { code: "invalid", message: /feature level 3/ });
  token = "";
  assert.equal(await store.signedUrl("k"), await store.url("k"));
  assert.match(await store.signedUrl("k", { version: '"1-a"', download: true }), /\/k\?version=1-a&download$/);
});

test("options that a node would read as its wider defaults are refused", async (context) => {
  const bed = await TestBed.start(context, 1);
  for (const options of [{ expiresIn: 0 }, { expiresIn: Number.NaN }, { expiresIn: Infinity }, { maxSize: 0 }, { maxSize: 0.5 }, { verbs: [] }]) {
    await assert.rejects(bed.store().signedUrl("k", options), InvalidError);
  }
  assert.equal(bed.requests.length, 0);
});
