// Measures what versions cost in the node's CPU time. Run it by hand: docs/performance.md has the results.

import { Benchmark } from "../bench/driver.mjs";
import { cpuPerOperation, get, OPERATIONS, overwrite, SHORT_ROUNDS, startOpenNode } from "../bench/requests.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber } from "../harness/server.mjs";

const bench = Benchmark.fromCommandLine({
  summary: "Compares versioned buckets with plain ones, and a key that has many versions with keys that have one.",
  rounds: SHORT_ROUNDS,
  options: { baseline: { type: "file", variable: "BASELINE", help: "Also compare a bucket without versions with this binary's" } },
});
const VERSIONS = bench.size({ full: 10_000, smoke: 50 });
const SERIAL_PUTS = OPERATIONS / 8;

const scope = new Scope();
const node = await startOpenNode(scope, "node");
const compareCpu = (name, sides) => bench.compare(`CPU per ${name}, µs`, sides, { warmUp: true });
const cpuOf = (operation, options) => cpuPerOperation([node], operation, options);

if (bench.options.baseline) {
  const baseline = await startOpenNode(scope, "baseline", { binary: bench.options.baseline });
  const putAndGet = (side) => cpuPerOperation([side], (number) => overwrite(side, "plain")(number).then(() => get(side, "plain")(number)));
  await compareCpu("put and get without versions", { current: putAndGet(node), baseline: putAndGet(baseline) });
}
for (const bucket of ["kept", "deep", "flat"]) await node.cli.run("bucket", "set", bucket, await node.cli.file("versioning = true"));
await compareCpu("overwrite", { versioned: cpuOf(overwrite(node, "kept")), plain: cpuOf(overwrite(node, "plain")) });

await forEachNumber(VERSIONS, () => node.send("PUT", "deep/key"));
await node.send("PUT", "flat/key");
const compareDepths = (name, { deep, flat }, options) => compareCpu(name, { [`${VERSIONS} versions`]: cpuOf(deep, options), "one version": cpuOf(flat, options) });
await compareDepths("get", { deep: () => node.send("GET", "deep/key"), flat: () => node.send("GET", "flat/key") });
await compareDepths("listing", { deep: () => node.send("GET", "deep"), flat: () => node.send("GET", "flat") });

await forEachNumber(SERIAL_PUTS * (bench.roundCount() + 1), (number) => node.send("PUT", `flat/${number}`));
const puts = { deep: () => node.send("PUT", "deep/key"), flat: (number, round) => node.send("PUT", `flat/${round * SERIAL_PUTS + number}`) };
// They go one at a time, since the puts of one key cannot overlap.
await compareDepths("put", puts, { inFlight: 1, operations: SERIAL_PUTS });
await scope.close();
