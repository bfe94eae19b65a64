// Compares Holdfast with Garage, SeaweedFS and MinIO, or with another build of itself. Run it by hand, on Linux:
// docs/performance.md has the commands and the results. Arguments after `--` go to `holdfast-bench s3`.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { Scope } from "../../harness/scope.mjs";
import { quantile } from "../../operations/costs.mjs";
import { garage, holdfast, MINIO_HOST, minio, seaweedfs } from "./stores.mjs";

const STORES = { s3: holdfast, native: holdfast, garage, seaweedfs, minio };
const USAGE = `usage: run.mjs [--stores ${Object.keys(STORES)}] [--nodes 1|3] [--rounds N] [--binary FILE] [--baseline FILE] [--bench FILE] [-- OPTION...]`;
process.on("uncaughtException", (error) => {
  console.error(`${error.message}\n${USAGE}`);
  process.exit(1);
});
const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    binary: { type: "string", default: "target/release/node" },
    bench: { type: "string", default: "target/release/holdfast-bench" },
    help: { type: "boolean" },
    baseline: { type: "string" },
    stores: { type: "string" },
    nodes: { type: "string", default: "3" },
    rounds: { type: "string", default: "3" },
  },
});
if (options.help) {
  console.log(USAGE);
  process.exit(0);
}
const known = options.baseline ? ["s3", "native"] : options.nodes === "1" ? ["s3", "native", "minio"] : Object.keys(STORES);
assert(["1", "3"].includes(options.nodes), "--nodes takes 1 or 3");
const names = options.stores?.split(",") ?? known;
assert(names.every((name) => known.includes(name)), `--stores takes some of ${known}`);
assert(Number(options.rounds) >= 1, "--rounds takes a positive number");
// It refuses wrong options before it reaches --help.
execFileSync(resolve(options.bench), ["s3", ...positionals, "--help"], { stdio: "pipe" });

// A MinIO cluster refuses loopback addresses. In a network namespace it can have another one, and still reaches nobody.
if (!process.env.IN_BENCH_NAMESPACE) {
  const script = `ip link set lo up && ip address add ${MINIO_HOST}/32 dev lo && exec "$@"`;
  const env = { ...process.env, IN_BENCH_NAMESPACE: "1" };
  const { status, error } = spawnSync("unshare", ["--map-root-user", "--net", "sh", "-c", script, "sh", ...process.argv], { stdio: "inherit", env });
  assert.ifError(error);
  process.exit(status ?? 1);
}

const samples = [];
for (let round = 1; round <= Number(options.rounds); round++) {
  for (const name of round % 2 ? names : names.toReversed()) {
    console.error(`round ${round}: ${name}`);
    samples.push(...(await measure(name, round)));
  }
}
for (const [title, field] of [["per second", "per_second"], ["server CPU, µs each", "cpu_us"], ["KiB written each, by all replicas", "written_kib"]]) {
  const of = (target, workload) => samples.filter((it) => it.target === target && it.workload === workload).map((it) => it[field]);
  const cell = (name, workload) => {
    const [own, baseline] = [name, `${name}-baseline`].map((target) => of(target, workload));
    if (own.length === 0) return "";
    if (!options.baseline) return summary(own, 0);
    return `${summary(own.map((value, at) => value / baseline[at]), 2)} × ${quantile(baseline, 0.5).toFixed(0)}`;
  };
  console.log(`\n| ${title} | ${names.join(" | ")} |\n|---|${"---|".repeat(names.length)}`);
  for (const [workload, unit] of new Map(samples.map((it) => [it.workload, it.unit]))) {
    console.log(`| ${workload}, ${unit} | ${names.map((name) => cell(name, workload)).join(" | ")} |`);
  }
}

/** Each round starts a store empty and alone, so that no other store's background work or garbage is in its way. */
async function measure(name, round) {
  const sides = [[name, options.binary], [`${name}-baseline`, options.baseline]].filter(([, binary]) => binary);
  const [scopes, flags] = [[], positionals.some((flag) => flag.startsWith("--rounds")) ? [] : ["--rounds=1"]];
  for (const [target, binary] of round % 2 ? sides : sides.toReversed()) {
    scopes.unshift(new Scope());
    const { id, secret, urls, pids } = await STORES[name](scopes[0], resolve(binary), Number(options.nodes));
    flags.push(`--target=${target},${name === "native" ? "" : id},${secret},${urls}`, `--processes=${target},${pids}`);
  }
  const bench = scopes[0].spawn("bench", resolve(options.bench), ["s3", "--json", ...flags, ...positionals]);
  assert.equal(await bench.exited, 0, scopes.map((scope) => scope.logs()).join("\n"));
  for (const scope of scopes) await scope.close();
  execFileSync("sync");
  return JSON.parse(bench.stdout);
}

/** The median, and the quartiles. */
function summary(values, digits) {
  const [median, low, high] = [0.5, 0.25, 0.75].map((share) => quantile(values, share).toFixed(digits));
  return `${median} (${low} to ${high})`;
}
