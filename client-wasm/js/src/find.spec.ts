import assert from "node:assert/strict";
import { test } from "node:test";

import { answer } from "./canned-replies.js";
import { encode } from "./protobuf.js";
import { TestBed } from "./test-bed.js";
import type { FindOptions } from "./types.js";

test("find merges the scans of an endless prefix, up to its limits", async (context) => {
  const bed = await TestBed.start(context, 1);
  const found = async (options: FindOptions): Promise<unknown> => {
    let scans = 0;
    const info = (at: number): Uint8Array => encode([[1, `${at}`], [6, new Uint8Array(32)], [7, at % 3]]);
    bed.intercept = ({ method, forward }) => (method === "Find" ? answer([1, info(++scans)], [2, "more"], [3, 100_000]) : forward());
    const { objects, complete } = await bed.store().find("", options);
    return [objects.map(({ key }) => key).join(""), complete, scans];
  };
  assert.deepEqual(await found({ sort: "newest", limit: 3 }), ["251", false, 5]);
  assert.deepEqual(await found({ limit: 2 }), ["12", true, 2]);
  for (const bad of [{ limit: 0 }, { limit: 1_001 }, { sort: "oldest" }, { name: 1 }]) {
    await assert.rejects(found(bad as FindOptions), { code: "invalid" });
  }
});
