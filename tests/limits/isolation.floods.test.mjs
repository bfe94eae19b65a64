// One account floods a node wave after wave. Another user must not notice, and the node's memory must stay bounded.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Scope } from "../harness/scope.mjs";
import { SecuredNode } from "../harness/secured-node.mjs";
import { binary, full } from "../harness/settings.mjs";
import { ACCOUNTS, MIB, prepareAccount } from "./accounts.mjs";
import { Bystander } from "./bystander.mjs";
import { budgetsOf, describe, mib, residentOf } from "./memory.mjs";
import * as plans from "./plans.mjs";
import { routesOf } from "./routes.mjs";
import { Wave } from "./wave.mjs";

/** An account may hold about a fifth of a budget. */
const SHARE_MAX = 1 / 4;
/** The last request that it is admitted comes on top of the fifth, which shows where a large read is a tenth of the budget. */
const READS_SHARE_BYTES_MIN = 26 * MIB;
/** The largest budget in docs/http.md. Whatever a wave makes the node allocate, counted or not, stays below it. */
const GROWTH_BYTES_MAX = 512 * MIB;
/** For what no budget counts: the store's log and caches, connections, and memory that the allocator has not returned. */
const UNCOUNTED_BYTES = 256 * MIB;
/** Well beyond the time after which a node gives up a stalled body. */
const RELEASE_MS_MAX = 90_000;
const RELEASE_POLL_MS = 10;
const SAMPLE_MS = 100;
/** The gRPC status for a path that the node does not know. */
const UNIMPLEMENTED = "grpc 12";
/** Clients do not retry after this one. */
const INVALID_ARGUMENT = "grpc 3";

/** Sends only the waves whose name contains this, such as "Objects/Put". */
const only = process.env.HOLDFAST_WAVE ?? "";

test("endless unary calls", (t) => flood(t, "anonymous", plans.endlessUnaryCalls));
for (const account of ACCOUNTS) {
  test(`every route as ${account}`, (t) => flood(t, account, full ? plans.everyRouteAtLength : plans.everyRoute));
  test(`every budget as ${account}`, (t) =>
    flood(t, account, (routes) => [plans.budgetFillers, plans.fullWindows, plans.openStreams].flatMap((plansOf) => plansOf(routes))));
}
for (const account of ACCOUNTS) {
  const all = [plans.everyRoute, plans.budgetFillers, plans.fullWindows, plans.openStreams];
  test(`within 512 MiB as ${account}`, (t) => flood(t, account, (routes) => all.flatMap((plansOf) => plansOf(routes)), 512 * MIB));
}

async function flood(t, accountName, plansOf, memoryBytes = 6144 * MIB) {
  const node = await SecuredNode.start(Scope.of(t), binary, { more: [`--memory=${memoryBytes}`] });
  const [account, accessKeyId] = await Promise.all([prepareAccount(node, accountName), node.createKey()]);
  const bystander = new Bystander(node);
  assert.deepEqual(await bystander.everySize(), [], "before any flood");

  const currentPlans = async () => plansOf(await routesOf(node, account, accessKeyId)).filter(({ name }) => name.includes(only));
  let [selected, plannedAt] = [await currentPlans(), performance.now()];
  if (selected.length === 0) return t.skip(`no wave is named like "${only}"`);
  const failures = [];
  for (let index = 0; index < selected.length; index++) {
    // The dates in S3's signatures must stay within the allowed clock skew.
    if (performance.now() - plannedAt > 300_000) [selected, plannedAt] = [await currentPlans(), performance.now()];
    const [plan, started] = [selected[index], performance.now()];
    const { summary, faults } = await sendWave(node, bystander, plan);
    t.diagnostic(`${plan.name}: ${summary}; ${Math.round(performance.now() - started)} ms`);
    failures.push(...faults.map((fault) => `${plan.name}: ${fault}`));
    const held = await untilReleased(node);
    assert(held.length === 0, [...failures, `${plan.name}: afterwards the node still holds ${describe(held)}`].join("\n"));
  }

  const [budgets, { peakBytes }] = [await budgetsOf(node), await residentOf(node)];
  const allowedBytes = Math.min(memoryBytes, budgets.reduce((sum, { capacityBytes }) => sum + SHARE_MAX * capacityBytes, UNCOUNTED_BYTES));
  if (budgets.length === 0) failures.push("the node reports no budgets");
  else if (peakBytes > allowedBytes) failures.push(`the resident set reached ${mib(peakBytes)}, more than ${mib(allowedBytes)}`);
  t.diagnostic(`${selected.length} waves; peak resident set ${mib(peakBytes)}`);
  assert(failures.length === 0, failures.join("\n"));
}

async function sendWave(node, bystander, { options, quietMs, requests }) {
  const changes = await requests[0].route.prepare?.();
  const before = await residentOf(node);
  const wave = new Wave(node, options);
  try {
    for (const request of requests) wave.add({ ...request, route: { ...request.route, ...changes } });
    // The bystander's small objects are too little to matter among what the flooder holds.
    const risen = Promise.all([bystander.small(), wave.risen(quietMs)]);
    const [[faults], held] = await Promise.all([risen, mostHeldUntil(node, risen)]);
    const overShare = held.filter(({ name, heldBytes, capacityBytes }) => !(heldBytes <= Math.max(SHARE_MAX * capacityBytes, name === "reads" ? READS_SHARE_BYTES_MIN : 0)));
    if (overShare.length > 0) faults.push(`one account holds ${describe(overShare)}`);
    faults.push(...(await bystander.everySize()));

    const growthBytes = (await residentOf(node)).nowBytes - before.nowBytes;
    if (growthBytes > GROWTH_BYTES_MAX) faults.push(`the resident set grew by ${mib(growthBytes)}`);
    const outcomes = wave.outcomes();
    if (UNIMPLEMENTED in outcomes) faults.push("the node does not serve this RPC");
    const areWellFormed = requests.every(({ misuse }) => misuse === "slow");
    if (areWellFormed && INVALID_ARGUMENT in outcomes) faults.push("a valid message was refused as invalid, not as overloaded");
    const summary = `sent ${mib(wave.sentBytes)}, ${JSON.stringify(outcomes)}, held [${describe(held)}], grew by ${mib(growthBytes)}`;
    return { summary, faults };
  } finally {
    wave.stop();
  }
}

/** Samples the budgets until `event` and once after it. Resolves to the largest sample of each one in use. */
async function mostHeldUntil(node, event) {
  const most = new Map();
  for (let isOver = false; !isOver; ) {
    isOver = await Promise.race([event.then(() => true), sleep(SAMPLE_MS, false)]);
    for (const budget of await budgetsOf(node)) {
      if (!(budget.heldBytes <= (most.get(budget.name)?.heldBytes ?? 0))) most.set(budget.name, budget);
    }
  }
  return [...most.values()];
}

/** Resolves to the budgets that do not return to zero. */
async function untilReleased(node) {
  const deadline = performance.now() + RELEASE_MS_MAX;
  for (;;) {
    const held = (await budgetsOf(node)).filter(({ heldBytes }) => heldBytes !== 0);
    if (held.length === 0 || performance.now() > deadline) return held;
    await sleep(RELEASE_POLL_MS);
  }
}
