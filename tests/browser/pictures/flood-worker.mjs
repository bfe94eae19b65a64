// The thread of floods.mjs: all accounts flood at once. It posts a message when it begins, and its totals when it ends.

import { setTimeout as sleep } from "node:timers/promises";
import { parentPort, workerData } from "node:worker_threads";

import { budgetFillers, endlessUnaryCalls, everyRoute, fullWindows, openStreams } from "../../limits/plans.mjs";
import { routesOf } from "../../limits/routes.mjs";
import { Wave } from "../../limits/wave.mjs";
import { SecuredNode } from "../../harness/secured-node.mjs";

/** Each wave stays this long after it has risen. With the duration, this also bounds their number. */
const HOLD_MS = 500;
const DURATION_MS_MAX = 5 * 60_000;

const { port, ca, accounts, accessKeyId } = workerData;
const node = new SecuredNode(port, ca);
const totals = { waves: 0, bytes: 0 };
let deadline = performance.now() + DURATION_MS_MAX;
parentPort.once("message", () => {
  deadline = 0;
});

const routes = await Promise.all(accounts.map((account) => routesOf(node, account, accessKeyId)));
parentPort.postMessage("begun");
await Promise.all(routes.map(flood));
parentPort.postMessage(totals);

async function flood(own) {
  const plans = [endlessUnaryCalls, budgetFillers, fullWindows, openStreams, everyRoute].flatMap((plansOf) => plansOf(own));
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
