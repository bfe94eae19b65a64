// Measures what a quota adds to the server CPU of a put, on three secured nodes on loopback, and prints JSON. Linux only.
//
// One user's folder is filled first. Rounds with and without a quota on it then alternate, so both see the same noise.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { Cli } from "../harness/cli.mjs";
import { StorageNode } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";

const BUCKET = "bench";
const FOLDER = "users/ann/";
const RULE = `[[allow]]\nprefix = "users/{sub}/"\nverbs = ["list", "create", "replace"]\n`;
const WRITERS = 16;
const FILL_AT_ONCE = 5_000;
const TICKS_PER_SECOND = Number(execFileSync("getconf", ["CLK_TCK"]));

const option = (value) => ({ type: "string", default: value });
const { values } = parseArgs({ options: { node: option(""), objects: option("500000"), rounds: option("7"), seconds: option("4") } });
assert(values.node, "usage: node quota-bench.mjs --node <binary> [--objects 500000] [--rounds 7] [--seconds 4]");
const [objects, rounds, seconds] = [values.objects, values.rounds, values.seconds].map(Number);
const median = (list) => list.toSorted((a, b) => a - b)[list.length >> 1];

const [scope, binary, issuer] = [new Scope(), resolve(values.node), new Issuer()];
assert.equal(await scope.spawn("init", binary, ["init", "--no-tls", "keys"]).exited, 0);
const flags = ["--registry-dir=registry", "--secrets-file=keys/secrets.toml", "--user-rate=1000000", "--worker-threads=1"];
const nodes = await Promise.all([1, 2, 3].map((number) => StorageNode.create(scope, `node-${number}`, flags)));
await Promise.all(nodes.map((node) => node.start(binary)));
const pids = nodePids();
const cli = new Cli(scope, binary, nodes[0].url, ["--token-file=keys/admin.key"]);
await cli.untilHealthy();
await issuer.register(cli);
const store = (token) => new Store({ bucket: BUCKET, endpoints: nodes[0].url, token });

const admin = store(readFileSync(join(scope.folder, "keys/admin.key"), "utf8").trim());
for (let first = 0; first < objects; first += FILL_AT_ONCE) {
  const length = Math.min(FILL_AT_ONCE, objects - first);
  await Promise.all(Array.from({ length }, (_, index) => admin.put(`${FOLDER}old/${first + index}`, "x")));
}
const began = performance.now();
assert.equal((await admin.usage(FOLDER)).objects, objects);
const firstCountMs = Math.round(performance.now() - began);

// One store for each writer, so that puts are not batched.
const writers = Array.from({ length: WRITERS }, () => store(issuer.token("ann")));
const [without, withQuota] = [[], []];
await measurePuts(RULE);
for (let round = 0; round < rounds; round++) {
  without.push(await measurePuts(RULE));
  withQuota.push(await measurePuts(`${RULE}quota = "1Gi"\n`));
}
const addedPercent = Math.round(median(withQuota.map((cpu, round) => (1000 * cpu) / without[round] - 1000))) / 10;
console.log(JSON.stringify({ objects, firstCountMs, cpuUsPerPut: { without, withQuota }, addedPercent }));
await scope.close();
process.exit(0);

/** Resolves to the microseconds of CPU that all nodes spend on a put of 1 KiB under these rules. */
async function measurePuts(rules) {
  await cli.run("bucket", "set", BUCKET, await cli.file(rules));
  const [before, end, body] = [cpuSeconds(), performance.now() + seconds * 1000, new Uint8Array(1024)];
  let puts = 0;
  await Promise.all(writers.map(async (writer) => {
    while (performance.now() < end) await writer.put(`${FOLDER}new/${puts++ % 2_000}`, body);
  }));
  return Math.round(((cpuSeconds() - before) * 1e6) / puts);
}

function nodePids() {
  const children = execFileSync("ps", ["-ww", "-o", "pid=,args=", "--ppid", String(process.pid)], { encoding: "utf8" }).split("\n");
  return nodes.map(({ address }) => Number.parseInt(children.find((line) => line.includes(address)), 10));
}

/** The sum of utime and stime: see proc_pid_stat(5). */
function cpuSeconds() {
  const fields = pids.flatMap((pid) => readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ").slice(11, 13));
  return fields.reduce((sum, ticks) => sum + Number(ticks), 0) / TICKS_PER_SECOND;
}
