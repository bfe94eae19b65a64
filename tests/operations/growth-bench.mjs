// Measures two costs that should not grow: a listing behind many deleted keys, and idle watchers in a larger cluster.
// Run it by hand, on Linux: docs/performance.md has the results.

import assert from "node:assert/strict";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

import { Scope } from "../harness/scope.mjs";
import { forEachNumber } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { compare, startMeasured } from "./costs.mjs";

const DELETES = 50_000;
const IDLE_S = 20;
/** Until the checkpoint after the last write. */
const SETTLE_MS = 8000;
const { baseline, nodes } = parseArgs({
  options: { baseline: { type: "string" }, nodes: { type: "string", default: "9" } },
}).values;
assert(baseline, "--baseline BINARY is needed");
const binaries = [binary, resolve(baseline)];

const scope = new Scope();
const sides = [];
for (const binary of binaries) {
  const cluster = await start(scope, `side-${sides.length}`, binary, 3);
  const { send } = cluster.members[0];
  for (const method of ["PUT", "DELETE"]) await forEachNumber(DELETES, (number) => send(method, `queue/job-${number}`), 64);
  await send("PUT", "queue/last");
  sides.push([cluster, async () => assert.equal(JSON.parse(await send("GET", "queue")).objects[0].key, "last")]);
}
await sleep(SETTLE_MS);
await compare(`listing after ${DELETES} deletes ÷ baseline`, sides, { width: 1, operations: 1, pairs: 31 });
await scope.close();

for (const binary of binaries) {
  const scope = new Scope();
  const { members, nanoseconds } = await start(scope, "idle", binary, Number(nodes));
  await members[0].send("PUT", "watched/key");
  const watchers = members.map(({ url }) => scope.spawn("watch", binary, ["watch", "watched", `--endpoint=${url}`]));
  await until("every watcher has its listing", () => watchers.every(({ stdout }) => stdout.includes("key")));
  await sleep(SETTLE_MS);
  const before = nanoseconds();
  await sleep(IDLE_S * 1000);
  console.log(`${binary}, idle with watchers: ${((nanoseconds() - before) / 1e6 / IDLE_S / nodes).toFixed(1)} ms of CPU per second and node`);
  await scope.close();
}

async function start(scope, name, binary, count) {
  const flags = [`--registry-dir=${join(scope.folder, name)}`, `--bootstrap-nodes=${count}`];
  const members = await Promise.all(Array.from({ length: count }, (_, at) => startMeasured(scope, `${name}-${at}`, binary, flags)));
  await members[0].cli.run("cluster", "wait", `--nodes=${count}`, "--timeout=3m");
  return { members, nanoseconds: () => members.reduce((sum, member) => sum + member.nanoseconds(), 0) };
}
