// A rewind and a trash of more than one page.

import assert from "node:assert/strict";

import { describeScenarios } from "../../harness/scenarios.mjs";
import { all, deploy, moment } from "./deployment.mjs";

describeScenarios("undo", deploy, { longRewind });

async function longRewind({ store, folder }) {
  const time = await moment();
  const keys = Array.from({ length: 250 }, (_, index) => folder + index);
  assert((await store.putMany(keys.map((key) => ({ key, body: "x" })))).every(({ ok }) => ok));
  assert.equal((await store.versions.rewind(folder, time)).deleted, keys.length);
  assert.equal(await store.trash.empty(folder), keys.length);
  assert.deepEqual(await all(store.versions.listAll(folder)), []);
}
