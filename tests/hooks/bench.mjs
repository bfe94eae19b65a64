// Measures webhooks: delay, duplicates, written bytes and CPU time. `--baseline` is a binary without them. Run it by hand,
// with the temporary folder on a real disk: docs/performance.md has the results.
//
// usage: [HOLDFAST_NODE_BIN=FILE] node tests/hooks/bench.mjs [--baseline FILE] [--rate PUTS_PER_SECOND]

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

import { Scope } from "../harness/scope.mjs";
import { forEachNumber } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { compare, get, overwrite, quantile, startMeasured } from "../operations/costs.mjs";
import { ALLOW_LOOPBACK, Hook } from "./harness/hook.mjs";

const DELAY_SECONDS = 10;
/** Longer than other replicas wait before they take over an event, so that late duplicates are counted. */
const TAKEOVER_MS = 7_000;
/** Long enough for the checkpoint of `--checkpoint-quiet-s=1`. */
const CHECKPOINT_MS = 2_500;
const LARGE_PUTS = 200;

const { values } = parseArgs({ options: { baseline: { type: "string" }, rate: { type: "string", default: "100" } } });
const rate = Number(values.rate);
assert(Number.isInteger(rate) && rate > 0, "--rate must be a positive integer");

for (const measure of [measureDelay, measureBytes, measureCpu]) {
  const scope = new Scope();
  await measure(scope);
  await scope.close();
}

async function startThree(scope, ...flags) {
  const start = (number) => startMeasured(scope, `node-${number}`, binary, ["--registry-dir=registry", ALLOW_LOOPBACK, ...flags]);
  const nodes = await Promise.all([1, 2, 3].map(start));
  await nodes[0].cli.untilHealthy();
  // The first write to a partition elects its leader.
  await forEachNumber(3_000, (number) => nodes[number % 3].send("PUT", `warm/${number}`));
  return { nodes, hook: await Hook.create({ scope, cli: nodes[0].cli }, "hooked") };
}

/** Open loop: a slow put does not delay the next. */
async function measureDelay(scope) {
  const { nodes, hook } = await startThree(scope);
  const [count, started, puts] = [rate * DELAY_SECONDS, performance.now(), []];
  for (let number = 0; number < count; number++) {
    const earlyMs = started + (1000 * number) / rate - performance.now();
    if (earlyMs > 0) await sleep(earlyMs);
    puts.push(nodes[number % 3].send("PUT", `hooked/${number}`).then(() => performance.now()));
  }
  const acknowledgedMs = await Promise.all(puts);
  await sleep(TAKEOVER_MS);
  await hook.delivered(count);
  const { requests } = hook.receiver;
  const firstMs = new Map(requests.toReversed().map(({ body, arrivedMs }) => [Number(JSON.parse(body).data.key), arrivedMs]));
  const delays = acknowledgedMs.map((ms, number) => firstMs.get(number) - ms);
  const [median, p99, max] = [quantile(delays, 0.5), quantile(delays, 0.99), Math.max(...delays)].map((ms) => ms.toFixed(1));
  console.log(`acknowledgement to delivery, three nodes, ${rate} puts/s: median ${median} ms, p99 ${p99} ms, max ${max} ms`);
  console.log(`duplicates: ${requests.length - count} for ${count} events`);
}

async function measureBytes(scope) {
  const { nodes, hook } = await startThree(scope, "--checkpoint-quiet-s=1");
  const written = () => sleep(CHECKPOINT_MS).then(() => nodes.reduce((sum, node) => sum + node.writtenBytes(), 0));
  const totals = [await written()];
  for (const bucket of ["plain", "hooked"]) {
    await forEachNumber(LARGE_PUTS, (number) => nodes[number % 3].send("PUT", `${bucket}/${number}`, randomBytes(600 << 10)), 4);
    if (bucket === "hooked") await hook.delivered(LARGE_PUTS);
    totals.push(await written());
  }
  const [plain, hooked] = [0, 1].map((index) => Math.round((totals[index + 1] - totals[index]) / LARGE_PUTS / nodes.length / 1024));
  assert(plain > 0, "the temporary folder's file system counts no written bytes");
  console.log(`written by a put of 600 KiB, hooked ÷ plain: ${(hooked / plain).toFixed(2)} (${hooked} and ${plain} KiB per replica)`);
}

/** One node, which has a hook on another bucket while it is compared with the baseline. */
async function measureCpu(scope) {
  const node = await startMeasured(scope, "node", binary, [ALLOW_LOOPBACK]);
  const hook = await Hook.create({ scope, cli: node.cli }, "hooked");
  if (values.baseline) {
    const both = [node, await startMeasured(scope, "baseline", resolve(values.baseline))];
    await compare("CPU per put, without hooks ÷ baseline", both.map((side) => [side, overwrite("plain")]));
    await compare("CPU per get, without hooks ÷ baseline", both.map((side) => [side, get("plain")]));
  }
  let puts = 0;
  const hookedPut = () => overwrite("hooked")(node, puts++);
  // The node removes an entry from the queue after the receiver has answered.
  const settle = () => until("all events have arrived", () => hook.receiver.requests.length >= puts).then(() => sleep(50));
  await compare("CPU per put, hooked ÷ plain", [[node, hookedPut], [node, overwrite("plain")]], { pairs: 15, settle });
}
