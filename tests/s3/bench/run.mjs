// Compares Holdfast with Garage, SeaweedFS and MinIO, or with another build of itself. Run it by hand, on Linux:
// docs/performance.md has the commands and the results.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";

import { Benchmark, inOrderOfRound } from "../../bench/driver.mjs";
import { releaseBuildOf, UsageError } from "../../bench/options.mjs";
import { enterNetworkNamespace } from "../../harness/network-namespace.mjs";
import { Scope } from "../../harness/scope.mjs";
import { isolateClients } from "../harness/clients.mjs";
import { baselineOf, HOLDFAST_STORES, printReport } from "./report.mjs";
import { garage, holdfast, MINIO_HOST, minio, seaweedfs } from "./stores.mjs";

const STORES = { s3: holdfast, native: holdfast, garage, seaweedfs, minio };
const PEER_PROGRAMS = { garage: "garage", seaweedfs: "weed", minio: "minio" };

const bench = Benchmark.fromCommandLine({
  summary: "Compares Holdfast's S3 and /o/ routes with other stores, or with a baseline.",
  options: {
    stores: { type: "text", choices: Object.keys(STORES), multiple: true, help: "The stores to measure (default: all that apply)" },
    nodes: { type: "count", choices: [1, 3], default: 3, help: "Processes of each store" },
    coding: { type: "text", choices: ["4+2", "3+2", "2+1"], help: "The erasure code of Holdfast and MinIO, with one disk for each shard" },
    baseline: { type: "file", help: "Compare with this binary in place of other stores, and mark figures that are over 10 % worse" },
    bench: { type: "file", default: releaseBuildOf("holdfast-bench"), help: "The load generator" },
    load: { type: "text", multiple: true, positional: true, help: "An argument of `holdfast-bench s3`, as in `-- --only put-1k --seconds 2`" },
  },
  check,
});
const { options } = bench;
const stores = storesOf(options);
const loadDefaults = bench.size({ full: { rounds: 1 }, smoke: { rounds: 1, seconds: 1, parts: 2 } });
const isGiven = (name) => options.load.some((argument) => argument.split("=")[0] === `--${name}`);
const loadFlags = [...Object.entries(loadDefaults).flatMap(([name, value]) => (isGiven(name) ? [] : `--${name}=${value}`)), ...options.load];

// A MinIO cluster refuses loopback addresses. In a network namespace it can have another one, and still reaches nobody.
enterNetworkNamespace();
execFileSync("ip", ["address", "add", `${MINIO_HOST}/32`, "dev", "lo"]);
isolateClients();

const samples = await bench.alternate(Object.fromEntries(stores.map((store) => [store, (round) => measure(store, round)])));
printReport(bench, Object.values(samples).flat(2), { stores, hasBaseline: Boolean(options.baseline), together: isGiven("together") });

/** Each round starts a store empty and alone, so that no other store's background work or garbage is in its way. */
async function measure(store, round) {
  console.error(`round ${round}: ${store}`);
  const targets = [{ name: store, binary: options.binary }];
  // The load generator takes turns between the two builds in each workload, which keeps a pair's samples seconds apart.
  if (options.baseline) targets.push({ name: baselineOf(store), binary: options.baseline });
  const scopes = [];
  const flags = [];
  for (const { name, binary } of inOrderOfRound(targets, round)) {
    scopes.unshift(new Scope());
    const { id, secret, urls, pids } = await STORES[store](scopes[0], { ...options, binary });
    flags.push(`--target=${name},${store === "native" ? "" : id},${secret},${urls}`, `--processes=${name},${pids}`);
  }
  const load = scopes[0].spawn("bench", options.bench, ["s3", "--json", ...flags, ...loadFlags]);
  assert.equal(await load.exited, 0, scopes.map((scope) => scope.logs()).join("\n"));
  for (const scope of scopes) await scope.close();
  execFileSync("sync");
  return JSON.parse(load.stdout);
}

function applicableStores({ baseline, nodes, coding }) {
  if (baseline) return HOLDFAST_STORES;
  return nodes === 1 || coding ? [...HOLDFAST_STORES, "minio"] : Object.keys(STORES);
}

function storesOf(options) {
  return options.stores.length > 0 ? options.stores : applicableStores(options);
}

/** Finds mistakes before the first store has run for minutes. */
function check(options) {
  if (options.coding && options.nodes === 1) throw new UsageError("--coding needs --nodes 3");
  const applicable = applicableStores(options);
  const restriction = options.baseline ? "--baseline" : options.coding ? "--coding" : "--nodes 1";
  for (const store of storesOf(options)) {
    if (!applicable.includes(store)) throw new UsageError(`with ${restriction}, --stores takes some of ${applicable}`);
    const program = PEER_PROGRAMS[store];
    if (program && spawnSync("sh", ["-c", `command -v ${program}`]).status !== 0) throw new UsageError(`the store ${store} needs \`${program}\` on PATH`);
  }
  // The load generator refuses wrong options before it reaches --help.
  const { status, stderr, error } = spawnSync(options.bench, ["s3", ...options.load, "--help"], { encoding: "utf8" });
  if (status !== 0) throw new UsageError(`the load generator fails: ${error?.message ?? stderr.split("\n")[0]}`);
}
