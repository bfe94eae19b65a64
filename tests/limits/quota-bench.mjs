// Measures what a quota adds to the server CPU of a put, on three secured nodes on loopback. Linux only.
//
// One user's folder is filled first. Rounds with and without a quota on it then alternate, so both see the same noise.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { Benchmark, secondsOf } from "../bench/driver.mjs";
import { cpuPerTimedPut } from "../bench/requests.mjs";
import { Cli } from "../harness/cli.mjs";
import { StorageNode } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";

const BUCKET = "bench";
const FOLDER = "users/ann/";
const RULE = `[[allow]]\nprefix = "users/{sub}/"\nverbs = ["list", "create", "replace"]\n`;
const WRITERS = 16;
const FILL_AT_ONCE = 5_000;
const COUNT_ROUNDS = 3;

const bench = Benchmark.fromCommandLine({
  summary: "Measures the first count of a folder, and the CPU time of puts with and without a quota on it.",
  rounds: 7,
  options: {
    objects: { type: "count", default: 500_000, smoke: 100, help: "Objects in the folder" },
    seconds: { type: "number", default: 4, smoke: 0.3, help: "Length of each side's turn" },
  },
});
const { binary, objects, seconds } = bench.options;

const scope = new Scope();
const issuer = new Issuer();
assert.equal(await scope.spawn("init", binary, ["init", "--no-tls", "keys"]).exited, 0);
const flags = ["--registry-dir=registry", "--secrets-file=keys/secrets.toml", "--user-rate=1000000", "--worker-threads=1"];
const nodes = await Promise.all([1, 2, 3].map((number) => StorageNode.create(scope, `node-${number}`, flags)));
await Promise.all(nodes.map((node) => node.start(binary)));
const cli = new Cli(scope, binary, nodes[0].url, ["--token-file=keys/admin.key"]);
await cli.untilHealthy();
await issuer.register(cli);
const store = (token) => new Store({ bucket: BUCKET, endpoints: nodes[0].url, token });

const admin = store(readFileSync(join(scope.folder, "keys/admin.key"), "utf8").trim());
for (let first = 0; first < objects; first += FILL_AT_ONCE) {
  const length = Math.min(FILL_AT_ONCE, objects - first);
  await Promise.all(Array.from({ length }, (_, index) => admin.put(`${FOLDER}old/${first + index}`, "x")));
}
const count = async () => assert.equal((await admin.usage(FOLDER)).objects, objects);
const beforeRound = (round) => round > 1 && forgetCounters();
bench.printSamples(`The first count of ${objects} objects`, { Seconds: await bench.repeat(() => secondsOf(count), { rounds: COUNT_ROUNDS, beforeRound }) });

// One store for each writer, so that puts are not batched.
const writers = Array.from({ length: WRITERS }, () => store(issuer.token("ann")));
const putsUnder = (rules) => async () => {
  await cli.run("bucket", "set", BUCKET, await cli.file(rules));
  return cpuPerTimedPut(nodes, { stores: writers, prefix: `${FOLDER}new/`, seconds });
};
await bench.compare("CPU per put of 1 KiB, µs", { quota: putsUnder(`${RULE}quota = "1Gi"\n`), "no quota": putsUnder(RULE) }, { warmUp: true });
await scope.close();
process.exit(0);

/** Usage counters are only in memory, so the next count after a restart scans the folder again. */
async function forgetCounters() {
  await Promise.all(nodes.map((node) => node.stop()));
  await Promise.all(nodes.map((node) => node.start(binary)));
  await cli.untilHealthy();
  // The count must not pay for reconnecting.
  await admin.listPage("absent/");
}
