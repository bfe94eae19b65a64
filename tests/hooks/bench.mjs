// Measures webhooks: delay, duplicates, written bytes and CPU time. Run it by hand, with the temporary folder on a real disk:
// docs/performance.md has the results.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { Benchmark } from "../bench/driver.mjs";
import { writtenBytesCounter } from "../bench/processes.mjs";
import { cpuPerOperation, get, overwrite, SHORT_ROUNDS, startOpenNode } from "../bench/requests.mjs";
import { byFigure, median, quantile } from "../bench/statistics.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { ALLOW_LOOPBACK, Hook } from "./harness/hook.mjs";

const bench = Benchmark.fromCommandLine({
  summary: "Measures the delay of webhooks, their duplicates, and their cost in written bytes and CPU time.",
  options: {
    baseline: { type: "file", help: "Also compare a bucket without hooks with this binary's" },
    rate: { type: "count", default: 100, help: "Puts per second while the delay is measured" },
  },
});
const { baseline, rate } = bench.options;
const DELAY_SECONDS = bench.size({ full: 10, smoke: 1 });
/** Longer than other replicas wait before they take over an event, so that late duplicates are counted. */
const TAKEOVER_MS = bench.size({ full: 7_000, smoke: 0 });
/** Long enough for the checkpoint of `--checkpoint-quiet-s=1`. */
const CHECKPOINT_MS = 2_500;
const WARM_UP_PUTS = bench.size({ full: 3_000, smoke: 30 });
const LARGE_PUTS = bench.size({ full: 200, smoke: 4 });
const HOOKED_CPU_ROUNDS = 15;

for (const measure of [measureDelay, measureBytes, measureCpu]) {
  const scope = new Scope();
  await measure(scope);
  await scope.close();
}

async function startThree(scope, ...flags) {
  const start = (number) => startOpenNode(scope, `node-${number}`, { flags: ["--registry-dir=registry", ALLOW_LOOPBACK, ...flags] });
  const nodes = await Promise.all([1, 2, 3].map(start));
  await nodes[0].cli.untilHealthy();
  // The first write to a partition elects its leader.
  await forEachNumber(WARM_UP_PUTS, (number) => nodes[number % 3].send("PUT", `warm/${number}`));
  return { nodes, hook: await Hook.create({ scope, cli: nodes[0].cli }, "hooked") };
}

/** Open loop: a slow put does not delay the next. */
async function measureDelay(scope) {
  const { nodes, hook } = await startThree(scope);
  const count = rate * DELAY_SECONDS;
  const samples = await bench.repeat(async (round) => {
    const earlierRequests = hook.receiver.requests.length;
    const started = performance.now();
    const puts = [];
    for (let number = 0; number < count; number++) {
      const earlyMs = started + (1000 * number) / rate - performance.now();
      if (earlyMs > 0) await sleep(earlyMs);
      puts.push(nodes[number % 3].send("PUT", `hooked/${round}-${number}`).then(() => performance.now()));
    }
    const acknowledgedMs = await Promise.all(puts);
    await sleep(TAKEOVER_MS);
    await hook.delivered(round * count);
    const requests = hook.receiver.requests.slice(earlierRequests);
    const firstMs = new Map(requests.toReversed().map(({ body, arrivedMs }) => [JSON.parse(body).data.key, arrivedMs]));
    const delays = acknowledgedMs.map((ms, number) => firstMs.get(`${round}-${number}`) - ms);
    return { "p50, ms": median(delays), "p99, ms": quantile(delays, 0.99), "Max, ms": quantile(delays, 1) };
  });
  // A median would hide the duplicates of a single round.
  const events = samples.length * count;
  const duplicates = `${hook.receiver.requests.length - events} in ${events}`;
  bench.printSamples(`Acknowledgement to delivery, three nodes, ${rate} puts/s`, byFigure(samples), { Duplicates: duplicates });
}

async function measureBytes(scope) {
  const { nodes, hook } = await startThree(scope, "--checkpoint-quiet-s=1");
  await sleep(CHECKPOINT_MS);
  const kibPerPut = (bucket) => async (round) => {
    const writtenBytes = writtenBytesCounter(nodes);
    await forEachNumber(LARGE_PUTS, (number) => nodes[number % 3].send("PUT", `${bucket}/${round}-${number}`, randomBytes(600 << 10)), 4);
    if (bucket === "hooked") await hook.delivered(round * LARGE_PUTS);
    await sleep(CHECKPOINT_MS);
    const bytes = writtenBytes();
    assert(bytes > 0, "the temporary folder's file system counts no written bytes");
    return bytes / LARGE_PUTS / nodes.length / 1024;
  };
  await bench.compare("Written by a put of 600 KiB, KiB per replica", { hooked: kibPerPut("hooked"), plain: kibPerPut("plain") });
}

/** One node, which has a hook on another bucket while it is compared with the baseline. */
async function measureCpu(scope) {
  const node = await startOpenNode(scope, "node", { flags: [ALLOW_LOOPBACK] });
  const hook = await Hook.create({ scope, cli: node.cli }, "hooked");
  if (baseline) {
    const other = await startOpenNode(scope, "baseline", { binary: baseline });
    for (const [name, operationOn] of Object.entries({ put: overwrite, get })) {
      const side = (each) => cpuPerOperation([each], operationOn(each, "plain"));
      await bench.compare(`CPU per ${name} without hooks, µs`, { current: side(node), baseline: side(other) }, { rounds: SHORT_ROUNDS, warmUp: true });
    }
  }
  let puts = 0;
  const hookedPut = () => overwrite(node, "hooked")(puts++);
  // The node removes an entry from the queue after the receiver has answered.
  const settle = () => until("all events have arrived", () => hook.receiver.requests.length >= puts).then(() => sleep(50));
  const sides = { hooked: cpuPerOperation([node], hookedPut, { settle }), plain: cpuPerOperation([node], overwrite(node, "plain"), { settle }) };
  await bench.compare("CPU per put, µs", sides, { rounds: HOOKED_CPU_ROUNDS, warmUp: true });
}
