// The cost of encryption on one node. Gets come from the page cache.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { get as httpGet } from "node:http";
import { finished } from "node:stream/promises";

import { Benchmark, secondsOf } from "../bench/driver.mjs";
import { cpuPerOperation, get, overwrite, SHORT_ROUNDS, startOpenNode } from "../bench/requests.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber, MIB } from "../harness/server.mjs";
import { KEY, secret, writeKeys } from "./folders.mjs";

const bench = Benchmark.fromCommandLine({
  summary: "Compares an encrypted node with a plain one.",
  rounds: SHORT_ROUNDS,
  options: { baseline: { type: "file", positional: true, help: "Also compare a plain node with one of this binary" } },
});
const LARGE_ROUNDS = 15;
const GETS = bench.size({ full: 16, smoke: 2 });
const LARGE_MIB = 16;
const LARGE = randomBytes(LARGE_MIB * MIB);

await measure({ encrypted: { flags: [KEY] }, plain: {} });
if (bench.options.baseline) await measure({ plain: {}, baseline: { binary: bench.options.baseline } });

/** `setups` maps each side's name to the options of its node. */
async function measure(setups) {
  const scope = new Scope();
  writeKeys(scope, secret());
  const nodes = await Promise.all(Object.entries(setups).map(async ([name, setup]) => [name, await startOpenNode(scope, name, setup)]));
  const sides = (sideOf) => Object.fromEntries(nodes.map(([name, node]) => [name, sideOf(node)]));
  const compareCpu = (name, operationOn, { rounds, operations } = {}) =>
    bench.compare(`CPU per ${name}, µs`, sides((node) => cpuPerOperation([node], operationOn(node), { operations })), { rounds, warmUp: true });

  await compareCpu("1 KiB put", (node) => overwrite(node, "bench"));
  await compareCpu("1 KiB get", (node) => get(node, "bench"));
  await compareCpu(`${LARGE_MIB} MiB put`, (node) => () => node.send("PUT", "bench/large", LARGE), { rounds: LARGE_ROUNDS, operations: 1 });
  await compareCpu(`${LARGE_MIB} MiB get`, (node) => () => download(node), { rounds: LARGE_ROUNDS, operations: 2 });
  const rateOf = (node) => async () => (GETS * LARGE_MIB) / (await secondsOf(() => forEachNumber(GETS, () => download(node), 2)));
  await bench.compare(`Rate of ${LARGE_MIB} MiB gets, two in flight, MiB/s`, sides(rateOf), { rounds: LARGE_ROUNDS });
  await scope.close();
}

async function download({ url }) {
  const response = await new Promise((answered, failed) => httpGet(`${url}/o/bench/large`, answered).on("error", failed));
  assert.equal(response.statusCode, 200);
  await finished(response.resume());
}
