/** What real nodes cannot easily be made to answer. tests/browser/undo uses real nodes. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { answer } from "./canned-replies.js";
import { CONTENT_TYPE } from "./grpc-web.js";
import { encode } from "./protobuf.js";
import { TestBed } from "./test-bed.js";

test("nodes without versions are named as too old", async (context) => {
  const bed = await TestBed.start(context);
  const { versions, trash } = await bed.warmStore();
  const unimplemented = (): Response => new Response(null, { headers: { "content-type": CONTENT_TYPE, "grpc-status": "12" } });
  bed.intercept = ({ url, forward }) => (url.includes(".Versions/") ? unimplemented() : forward());
  const calls = [
    () => trash.list()[Symbol.asyncIterator]().next(),
    () => trash.undelete("k"),
    () => versions.get("k", "null"),
    () => versions.rewind("", new Date(0)),
  ];
  for (const call of calls) {
    await assert.rejects(call(), { code: "invalid", message: /too old.*upgrade/ });
  }
});

test("a listing goes on after an empty page, and shows a lost version", async (context) => {
  const bed = await TestBed.start(context, 1);
  const { versions } = await bed.warmStore();
  const pages = [answer([3, "more"]), answer([1, encode([[1, encode([[1, "k"]])], [2, "id"], [7, 1]])])];
  bed.intercept = ({ method, forward }) => (method === "List" && pages.shift()) || forward();
  const listed = [];
  for await (const { key, versionId, lost, deleteMarker } of versions.list("k")) {
    listed.push({ key, versionId, lost, deleteMarker });
  }
  assert.deepEqual(listed, [{ key: "k", versionId: "id", lost: true, deleteMarker: false }]);
});
