// Measures how costs grow with files, keys, disks, buckets and watchers, and prints the table of docs/performance.md.
// Run it by hand. It needs Linux, etcd, strace, ss, ip, unshare, 3 GB of disk and about 15 minutes.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { Benchmark } from "../bench/driver.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { enterNetworkNamespace } from "../harness/network-namespace.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber, MIB, USER_RULES } from "../harness/server.mjs";
import { untilInBins } from "../harness/upload-files.mjs";
import { until, within } from "../harness/wait.mjs";
import { encode, frame } from "../limits/protobuf.mjs";
import { Costs } from "./costs.mjs";
import { startMachines } from "./machines.mjs";

const DIMENSIONS = {
  files: { sizes: { full: [200, 2000], smoke: [2, 4] }, measure: measureFiles },
  keys: { sizes: { full: [10_000, 100_000], smoke: [1000, 2000] }, measure: measureKeys },
  disks: { sizes: { full: [3, 36], smoke: [3, 6] }, measure: measureDisks },
  buckets: { sizes: { full: [50, 500], smoke: [2, 4] }, measure: measureBuckets },
  watchers: { sizes: { full: [200, 2000], smoke: [3, 6] }, measure: measureWatchers },
};
const NAMES = Object.keys(DIMENSIONS);

const bench = Benchmark.fromCommandLine({
  summary: "Measures each cost at a smaller and a larger size. Each size is set up once, and its measurements are repeated.",
  options: { dimensions: { type: "text", choices: NAMES, multiple: true, positional: true, default: NAMES, help: "What grows" } },
});
const costs = new Costs(bench);
enterNetworkNamespace();

const SMALL_BYTES = 1024;
/** Just large enough to be a file of its own. */
const LARGE_BYTES = MIB + 1024;
const MACHINES = 3;
const FOLDERS = 100;
/** Enough connections for every disk of the larger cluster to serve some. */
const SPREAD_WATCHERS = 144;
/** Until the checkpoint after the last write. */
const SETTLE_MS = bench.size({ full: 6000, smoke: 0 });
/** A put's cost includes the polls that it wakes. */
const PUT = { restMs: 125 };
/** A node counts its buckets at most once a second. */
const SCRAPE = { rounds: 5, restMs: 100, gapMs: 1000 };
const COLUMNS = { opens: "Opens", packets: "Packets", rssMiB: "RSS, MiB", cpuMs: "CPU, ms" };

for (const name of bench.options.dimensions) {
  const sizes = bench.size(DIMENSIONS[name].sizes);
  const results = [];
  for (const size of sizes) {
    const scope = new Scope();
    results.push(await DIMENSIONS[name].measure(scope, size));
    await scope.close();
  }
  for (const [at, work] of Object.keys(results[0]).entries()) {
    const cells = Object.entries(COLUMNS).map(([figure, title]) => [title, pair(results.map((result) => result[work][figure]))]);
    bench.printRow({ Growth: at === 0 ? `${pair(sizes)} ${name}` : "", Work: work, ...Object.fromEntries(cells) });
  }
}

async function measureFiles(scope, count) {
  const [machine] = await startMachines(scope, { count: 1 });
  await forEachNumber(count, (number) => machine.put(`files/${number}`, LARGE_BYTES), 4);
  assert.equal((await untilInBins(machine.folders[0])).length, count);
  const start = await costs.ofStart(scope, machine);
  await forEachNumber(count, (number) => machine.assertHolds(`files/${number}`, LARGE_BYTES), 4);
  return { "A start": start };
}

async function measureKeys(scope, count) {
  const machines = await startMachines(scope, { count: MACHINES });
  const nameOf = (number) => `keys/${number % FOLDERS}/${number}`;
  await forEachNumber(count, (number) => machines[number % MACHINES].put(nameOf(number), SMALL_BYTES), 64);
  await sleep(SETTLE_MS);
  const idle = await costs.ofIdling(scope, machines);
  const listFolders = async () => assert.equal((await machines[0].list("keys", { delimiter: "/" })).prefixes.length, FOLDERS);
  const listing = await costs.ofRequest(scope, machines, listFolders);
  const start = await costs.ofStart(scope, machines[0]);
  const step = count / 1000;
  await forEachNumber(1000, (number) => machines[0].assertHolds(nameOf(number * step + (number % step)), SMALL_BYTES));
  return { "A start": start, "An idle second": idle, [`A listing of their ${FOLDERS} folders`]: listing };
}

async function measureDisks(scope, count) {
  const machines = await startMachines(scope, { count: MACHINES, disks: count / MACHINES, flags: ["--reserve=16Mi"] });
  const [first] = machines;
  const issuer = new Issuer();
  await issuer.register(first.cli);
  await first.cli.run("bucket", "set", "limited", await first.cli.file(`${USER_RULES}quota = "1Gi"\n`));
  await forEachNumber(20, (number) => first.put(`plain/listed/${number}`, SMALL_BYTES), 1);
  await sleep(SETTLE_MS);
  const idle = await costs.ofIdling(scope, machines);
  const put = await costs.ofRequest(scope, machines, overwrite(machines, "plain/written"), PUT);
  const putAsNewUser = (number) => machines[number % MACHINES].put(`limited/users/${number}/first`, SMALL_BYTES, issuer.token(`${number}`));
  const firstPut = await costs.ofRequest(scope, machines, putAsNewUser, PUT);
  await first.assertHolds("limited/users/1/first", SMALL_BYTES);
  const list = async () => assert.equal((await first.list("plain", { prefix: "listed/" })).objects.length, 20);
  const listing = await costs.ofRequest(scope, machines, list);

  const watchers = await openWatchers(machines, SPREAD_WATCHERS);
  const watchedIdle = await costs.ofIdling(scope, machines);
  const watchedPut = await costs.ofRequest(scope, machines, overwrite(machines, "plain/written"), PUT);
  await assertWatchersSeeTheirKeys(machines, watchers);
  return {
    "An idle second": idle,
    [`The same with ${SPREAD_WATCHERS} watchers`]: watchedIdle,
    "The watchers' share of a quiet second": { packets: watchedIdle.quietPackets - idle.quietPackets },
    "A put": put,
    "A put while other keys are watched": watchedPut,
    "A user's first put under a quota": firstPut,
    "A listing of 20 keys": listing,
  };
}

async function measureBuckets(scope, count) {
  const buckets = Array.from({ length: count }, (_, number) => `bucket-${number}`);
  // `bucket create` would take a second for each.
  const machines = await startMachines(scope, { count: MACHINES, flags: [`--buckets=${buckets}`] });
  const [first] = machines;
  await until("the buckets exist", async () => (await first.cli.run("bucket", "list")).includes(buckets.at(-1)));
  await forEachNumber(count, (number) => first.put(`${buckets[number]}/key`, SMALL_BYTES));
  await sleep(SETTLE_MS);
  const idle = await costs.ofIdling(scope, machines);
  const scrape = await costs.ofRequest(scope, machines, () => first.send("GET", "/metrics"), SCRAPE);
  const metrics = String(await first.send("GET", "/metrics"));
  assert.equal(metrics.match(/^holdfast_bucket_objects\{.*\} 1$/gm).length, count);
  return { "An idle second": idle, "A metrics scrape": scrape };
}

async function measureWatchers(scope, count) {
  const machines = await startMachines(scope, { count: MACHINES });
  const watchers = await openWatchers(machines, count);
  const idle = await costs.ofIdling(scope, machines);
  const put = await costs.ofRequest(scope, machines, overwrite(machines, `plain/${watchers[0].prefix}written`), PUT);
  await assertWatchersSeeTheirKeys(machines, watchers);
  return { "An idle second": idle, "A put that one of them sees": put };
}

/** Writes a few keys through each machine in turn, so that their leaders are local for some puts and remote for others. */
function overwrite(machines, prefix) {
  return (number) => machines[number % MACHINES].put(`${prefix}-${number % 7}`, SMALL_BYTES);
}

/** Each watcher has its own connection and its own prefix in the bucket `plain`. */
async function openWatchers(machines, count) {
  const watchers = [];
  const opening = forEachNumber(count, async (number) => {
    watchers[number] = await openWatcher(machines[number % MACHINES], `watched/${number}/`);
  });
  await within(120_000, "opening the watchers", opening);
  await sleep(2000);
  return watchers;
}

/** Resolves once the prefix is listed. The npm package would put 64 prefixes on one stream. */
async function openWatcher(machine, prefix) {
  const body = frame(encode([[1, encode([[1, "plain"], [2, prefix]])]]));
  const headers = { "content-type": "application/grpc-web+proto" };
  const response = await machine.open("POST", "/holdfast.v1.Watch/Watch", { body, headers, agent: false });
  const watcher = { prefix, response, received: "" };
  const listed = encode([[3, 1]]).toString("latin1");
  return new Promise((resolve, reject) => {
    response.setEncoding("latin1").on("data", (text) => {
      watcher.received += text;
      if (watcher.received.includes(listed)) resolve(watcher);
    });
    response.on("close", () => reject(new Error(`the watch of ${prefix} ended: ${response.headers["grpc-message"]}`)));
  });
}

/** Also closes the watchers. */
async function assertWatchersSeeTheirKeys(machines, watchers) {
  await forEachNumber(watchers.length, (number) => machines[0].put(`plain/${watchers[number].prefix}last`, SMALL_BYTES));
  await until("every watcher has seen its key", () => watchers.every(({ prefix, received }) => received.includes(`${prefix}last`)));
  for (const { response } of watchers) response.destroy();
}

function pair(values) {
  const format = (value) => value.toLocaleString("en-US", { maximumFractionDigits: value < 10 ? 1 : 0 });
  return values.includes(undefined) ? "" : values.map(format).join(" → ");
}
