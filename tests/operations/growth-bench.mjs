// Measures two costs that should not grow: a listing behind many deleted keys, and idle watchers in a larger cluster.
// Run it by hand, on Linux: docs/performance.md has the results.

import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { Benchmark } from "../bench/driver.mjs";
import { cpuCounter } from "../bench/processes.mjs";
import { cpuPerOperation, startOpenNode } from "../bench/requests.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";

const bench = Benchmark.fromCommandLine({
  summary: "Compares two binaries: a listing behind many deleted keys, and idle watchers.",
  options: {
    baseline: { type: "file", required: true, help: "The binary to compare with" },
    nodes: { type: "count", default: 9, smoke: 3, help: "Nodes of the cluster with idle watchers" },
  },
});
const { binary, baseline, nodes } = bench.options;
const DELETES = bench.size({ full: 50_000, smoke: 100 });
const LISTING_ROUNDS = 31;
const IDLE_S = bench.size({ full: 20, smoke: 1 });
/** Until the checkpoint after the last write. */
const SETTLE_MS = bench.size({ full: 8000, smoke: 0 });

const scope = new Scope();
const listings = { current: await prepareListing(scope, "current", binary), baseline: await prepareListing(scope, "baseline", baseline) };
await sleep(SETTLE_MS);
await bench.compare(`CPU per listing after ${DELETES} deletes, µs`, listings, { rounds: LISTING_ROUNDS, warmUp: true });
await scope.close();
await bench.compare("CPU per idle second and node with watchers, ms", { current: () => measureIdling(binary), baseline: () => measureIdling(baseline) });

async function prepareListing(scope, name, binary) {
  const members = await start(scope, name, { binary, count: 3 });
  const { send } = members[0];
  for (const method of ["PUT", "DELETE"]) await forEachNumber(DELETES, (number) => send(method, `queue/job-${number}`), 64);
  await send("PUT", "queue/last");
  const list = async () => assert.equal(JSON.parse(await send("GET", "queue")).objects[0].key, "last");
  return cpuPerOperation(members, list, { inFlight: 1, operations: 1 });
}

/** Each cluster runs alone, so that the other's timers do not share its cores. */
async function measureIdling(binary) {
  const scope = new Scope();
  const members = await start(scope, "idle", { binary, count: nodes });
  await members[0].send("PUT", "watched/key");
  const watchers = members.map(({ url }) => scope.spawn("watch", binary, ["watch", "watched", `--endpoint=${url}`]));
  await until("every watcher has its listing", () => watchers.every(({ stdout }) => stdout.includes("key")));
  await sleep(SETTLE_MS);
  const cpuMs = cpuCounter(members);
  await sleep(IDLE_S * 1000);
  const sample = cpuMs() / IDLE_S / nodes;
  await scope.close();
  return sample;
}

async function start(scope, name, { binary, count }) {
  const flags = [`--registry-dir=${join(scope.folder, name)}`, `--bootstrap-nodes=${count}`];
  const members = await Promise.all(Array.from({ length: count }, (_, at) => startOpenNode(scope, `${name}-${at}`, { binary, flags })));
  await members[0].cli.run("cluster", "wait", `--nodes=${count}`, "--timeout=3m");
  return members;
}
