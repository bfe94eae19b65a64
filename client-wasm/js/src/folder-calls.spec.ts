import assert from "node:assert/strict";
import { test } from "node:test";

import { answer } from "./canned-replies.js";
import { renamePrefix, unshare } from "./folders.js";
import { TestBed } from "./test-bed.js";
import { sleep } from "./virtual-clock.js";

test("a slow step is not sent to a second node", async (context) => {
  const bed = await TestBed.start(context);
  const store = await bed.warmStore();
  bed.intercept = ({ url, forward }) => (url.includes(".Folders/") ? sleep(5_000).then(() => answer()) : forward());
  await unshare(store, "a/");
  await renamePrefix(store, "a/", "b/");
  assert.deepEqual(bed.requests.map(({ method }) => method), ["Unshare", "Rename"]);
});
