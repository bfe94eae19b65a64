// Thousands of small concurrent calls must succeed, coalesced into batches.

import assert from "node:assert/strict";

import { deploy } from "./deployment.mjs";
import { assertNoErrors } from "./expectations.mjs";
import { call } from "./page-api.mjs";

const CALLS = 10_000;
/** Loose enough for a busy node that makes the client retry parts of batches one by one. */
const REQUESTS_MAX = CALLS / 2;

export const scenarios = {
  async "many-calls"(test) {
    const { nginx, openApp } = await deploy(test);
    const page = await openApp();
    const files = Array.from({ length: CALLS }, (_, index) => ({ key: `tiny/${index}` }));

    async function callAll(label, verb) {
      const before = await nginx.count(/ POST /);
      const results = await call(page, verb, files);
      const requests = (await nginx.count(/ POST /)) - before;
      test.note(`${CALLS} ${label}: ${requests} requests`);
      assertNoErrors(results);
      assert(requests <= REQUESTS_MAX, `the ${label} were not coalesced`);
      return results;
    }

    await callAll("puts", "putKeyAsText");
    for (const { key, text } of await callAll("gets", "getText")) assert.equal(text, key);
  },
};
