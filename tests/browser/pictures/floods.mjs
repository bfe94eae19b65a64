// The floods of tests/limits in the background: a user and an anonymous caller at once, beside the link.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { ACCOUNTS, prepareAccount } from "../../limits/accounts.mjs";
import { mib } from "../../limits/memory.mjs";
import { budgetFillers, endlessUnaryCalls, everyRoute } from "../../limits/plans.mjs";
import { routesOf } from "../../limits/routes.mjs";
import { Wave } from "../../limits/wave.mjs";

/** Each wave stays this long after it has risen. With the duration, this also bounds their number. */
const HOLD_MS = 500;
const DURATION_MS_MAX = 5 * 60_000;

/** Resolves to a function that stops the floods, and resolves to a summary. */
export async function startFloods(scope, node) {
  let deadline = performance.now() + DURATION_MS_MAX;
  const totals = { waves: 0, bytes: 0 };

  async function flood(plans) {
    for (let index = 0; performance.now() < deadline; index++) {
      const { options, quietMs, requests } = plans[index % plans.length];
      const wave = new Wave(node, options);
      for (const request of requests) wave.add(request);
      await wave.risen(quietMs);
      await sleep(HOLD_MS);
      wave.stop();
      totals.waves += 1;
      totals.bytes += wave.sentBytes;
    }
  }

  const accessKeyId = await node.createKey();
  const routes = await Promise.all(ACCOUNTS.map(async (name) => routesOf(node, await prepareAccount(node, name), accessKeyId)));
  const floods = routes.map((own) => flood([endlessUnaryCalls, budgetFillers, everyRoute].flatMap((plansOf) => plansOf(own))));
  const stop = () => {
    deadline = 0;
    return Promise.all(floods);
  };
  scope.defer(stop);
  return async () => {
    await stop();
    assert(totals.bytes > 0, "the floods sent nothing");
    return `meanwhile ${totals.waves} waves of floods sent ${mib(totals.bytes)}`;
  };
}
