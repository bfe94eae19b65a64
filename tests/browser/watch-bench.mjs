// Measures watches on three open nodes on loopback, and prints JSON. Linux only; needs `ulimit -n` above --watchers.
//
// Each idle watcher has its own HTTP/1.1 connection and prefix, all on the first node and in the bucket that is written.
// Puts are measured before, with and after the watchers, so the two baselines show the noise.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { request } from "node:http";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { launchChromium } from "../harness/browsers.mjs";
import { startCluster } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { within } from "../harness/wait.mjs";
import { serve } from "./serve.mjs";

const BUCKET = "bench";
const CONCURRENCY = 16;
const TICKS_PER_SECOND = Number(execFileSync("getconf", ["CLK_TCK"]));

const option = (value) => ({ type: "string", default: value });
// Ten seconds include one heartbeat to every watcher.
const { values } = parseArgs({ options: { node: option(""), watchers: option("5000"), samples: option("500"), seconds: option("10") } });
assert(values.node, "usage: node watch-bench.mjs --node <binary> [--watchers 5000] [--samples 500] [--seconds 10]");
const [watchers, samples, seconds] = [values.watchers, values.samples, values.seconds].map(Number);
const rounded = (value) => Math.round(value * 10) / 10;
const concurrently = (work) => Promise.all(Array.from({ length: CONCURRENCY }, work));

const scope = new Scope();
const nodes = await startCluster(scope, resolve(values.node), () => ["--registry-dir=registry"]);
const pids = nodePids();
// One store for each writer, so that puts are not batched.
const stores = await concurrently(() => new Store({ bucket: BUCKET, endpoints: nodes[0].url }));

await measurePuts(seconds / 2);
const ackToOtherTabMs = await within(300_000, "the latency run", measureLatency());
const before = await measurePuts(seconds);
const rssBefore = pids.map(rssMiB);
const streams = await within(300_000, "opening the watchers", openWatchers());
await sleep(2_000);
const rssWatched = pids.map(rssMiB);
const watched = await measurePuts(seconds);
assert(streams.every((stream) => !stream.closed), "the node has ended some watches");
for (const stream of streams) stream.destroy();
await sleep(2_000);
const after = await measurePuts(seconds);

console.log(JSON.stringify({
  ackToOtherTabMs,
  watchers,
  rssMiB: { before: rssBefore, watched: rssWatched, servingNodeGrowth: rounded(rssWatched[0] - rssBefore[0]) },
  unrelatedPuts: { before, watched, after, cpuOverheadPercent: rounded((200 * watched.cpuUsPerPut) / (before.cpuUsPerPut + after.cpuUsPerPut) - 100) },
}, null, 2));
await scope.close();
process.exit(0);

/** Back-to-back puts in one tab, watched in another. Negative if the change arrives before the acknowledgement. */
async function measureLatency() {
  const [site, browser] = await Promise.all([serve(), launchChromium(scope)]);
  const [writer, reader] = await Promise.all(nodes.slice(0, 2).map(async ({ url }) => {
    const page = await browser.newPage();
    await page.goto(site.url);
    await page.evaluate(async (options) => {
      globalThis.store = new (await import("/dist/index.js")).Store(options);
    }, { bucket: BUCKET, endpoints: url });
    return page;
  }));
  await reader.evaluate((count) => new Promise((onListed, onError) => {
    globalThis.arrivals = (async () => {
      const times = {};
      for await (const { objects, changes } of store.watch("live/")) {
        onListed();
        for (const { key } of changes) times[key] = Date.now();
        if (objects.length === count) return times;
      }
    })();
    arrivals.catch(onError);
  }), samples);
  const acks = await writer.evaluate(async (count) => {
    const times = [];
    for (let index = 0; index < count; index++) times.push([(await store.put(`live/${index}`, "x")).key, Date.now()]);
    return times;
  }, samples);
  const arrived = await reader.evaluate(() => arrivals);
  await browser.close();
  site.close();
  const delays = acks.map(([key, time]) => arrived[key] - time).sort((a, b) => a - b);
  const quantile = (fraction) => delays[Math.ceil(fraction * samples) - 1];
  return { samples, p50: quantile(0.5), p99: quantile(0.99), max: quantile(1) };
}

/** The CPU time is that of all three nodes. */
async function measurePuts(durationSeconds) {
  const [began, end, body] = [cpuSeconds(), performance.now() + durationSeconds * 1000, new Uint8Array(1024)];
  let puts = 0;
  await Promise.all(stores.map(async (store) => {
    while (performance.now() < end) await store.put(`unrelated/${puts++ % 2_000}`, body);
  }));
  return { puts, cpuUsPerPut: rounded(((cpuSeconds() - began) * 1e6) / puts) };
}

async function openWatchers() {
  const opened = [];
  let next = 0;
  await concurrently(async () => {
    while (next < watchers) opened.push(await openWatcher(`idle/${next++}/`));
  });
  return opened;
}

/** Resolves once the prefix is listed. The package would put 64 prefixes on one stream. */
async function openWatcher(prefix) {
  const field = (number, bytes) => [number * 8 + 2, bytes.length, ...bytes];
  const message = field(1, [...field(1, Buffer.from(BUCKET)), ...field(2, Buffer.from(prefix))]);
  const options = { method: "POST", agent: false, headers: { "content-type": "application/grpc-web+proto" } };
  const sent = request(`${nodes[0].url}/holdfast.v1.Watch/Watch`, options).end(Buffer.from([0, 0, 0, 0, message.length, ...message]));
  const [response] = await once(sent, "response");
  const listed = Buffer.from([3 * 8, 1]);
  return new Promise((onListed, onError) => {
    response.on("data", (bytes) => bytes.includes(listed) && onListed(response));
    response.on("close", () => onError(new Error(`the watch of ${prefix} ended: ${response.headers["grpc-message"]}`)));
  });
}

function nodePids() {
  const children = execFileSync("ps", ["-ww", "-o", "pid=,args=", "--ppid", String(process.pid)], { encoding: "utf8" }).split("\n");
  return nodes.map(({ address }) => Number.parseInt(children.find((line) => line.includes(address)), 10));
}

function rssMiB(pid) {
  return rounded(readFileSync(`/proc/${pid}/status`, "utf8").match(/VmRSS:\s*(\d+)/)[1] / 1024);
}

/** The sum of utime and stime: see proc_pid_stat(5). */
function cpuSeconds() {
  const ticks = pids.flatMap((pid) => readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1).split(" ").slice(11, 13));
  return ticks.reduce((sum, each) => sum + Number(each), 0) / TICKS_PER_SECOND;
}
