// Measures watches on three open nodes on loopback. Linux only; needs `ulimit -n` above --watchers.
//
// Each idle watcher has its own HTTP/1.1 connection and prefix, all on the first node and in the bucket that is written.
// Puts are measured before, with and after the watchers, so the two baselines show the noise. Each round starts a new cluster,
// since a node keeps the memory that earlier watchers have freed.

import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { Benchmark } from "../bench/driver.mjs";
import { resourcesOf } from "../bench/processes.mjs";
import { cpuPerTimedPut } from "../bench/requests.mjs";
import { byFigure, mean, median, quantile } from "../bench/statistics.mjs";
import { launchChromium } from "../harness/browsers.mjs";
import { startCluster } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber } from "../harness/server.mjs";
import { within } from "../harness/wait.mjs";
import { serve } from "./serve.mjs";

const bench = Benchmark.fromCommandLine({
  summary: "Measures how soon another tab sees a put, and what idle watchers cost.",
  options: {
    watchers: { type: "count", default: 5000, smoke: 20, help: "Idle watchers" },
    samples: { type: "count", default: 500, smoke: 10, help: "Puts whose latency is measured in a round" },
    // Ten seconds include one heartbeat to every watcher.
    seconds: { type: "number", default: 10, smoke: 0.3, help: "Length of each measurement of the puts' CPU time" },
  },
});
const { binary, watchers, samples, seconds } = bench.options;
const BUCKET = "bench";
const CONCURRENCY = 16;
const SETTLE_MS = bench.size({ full: 2_000, smoke: 0 });

const { latency, rssBefore, rssGrowth, cpu } = byFigure(await bench.repeat(measureRound));
bench.printSamples(`Acknowledgement to another tab, ${samples} puts`, byFigure(latency));
bench.printSamples("RSS without watchers, MiB", byFigure(rssBefore));
bench.printSamples(`RSS that ${watchers} watchers add, MiB`, byFigure(rssGrowth));
bench.printSamples("CPU of all nodes per unrelated put, µs", byFigure(cpu));
bench.printComparison("CPU of all nodes per unrelated put, µs", {
  watched: cpu.map(({ watched }) => watched),
  unwatched: cpu.map(({ before, after }) => mean([before, after])),
});
process.exit(0);

async function measureRound() {
  const scope = new Scope();
  const nodes = await startCluster(scope, binary, () => ["--registry-dir=registry"]);
  // One store for each writer, so that puts are not batched.
  const stores = Array.from({ length: CONCURRENCY }, () => new Store({ bucket: BUCKET, endpoints: nodes[0].url }));
  const measurePuts = (seconds) => cpuPerTimedPut(nodes, { stores, prefix: "unrelated/", seconds });
  const rssMiBAbove = (earlier) => Object.fromEntries(nodes.map((node) => [node.name, resourcesOf(node).rssMiB - (earlier?.[node.name] ?? 0)]));

  await measurePuts(seconds / 2);
  const latency = await within(300_000, "the latency run", measureLatency(scope, nodes));
  const before = await measurePuts(seconds);
  const rssBefore = rssMiBAbove();
  const streams = await within(300_000, "opening the watchers", openWatchers(nodes[0]));
  await sleep(SETTLE_MS);
  const rssGrowth = rssMiBAbove(rssBefore);
  const watched = await measurePuts(seconds);
  assert(streams.every((stream) => !stream.closed), "the node has ended some watches");
  for (const stream of streams) stream.destroy();
  await sleep(SETTLE_MS);
  const after = await measurePuts(seconds);
  for (const store of stores) store.close();
  await scope.close();
  return { latency, rssBefore, rssGrowth, cpu: { before, watched, after } };
}

/** Back-to-back puts in one tab, watched in another. Negative if the change arrives before the acknowledgement. */
async function measureLatency(scope, nodes) {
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
  const delays = acks.map(([key, time]) => arrived[key] - time);
  return { "p50, ms": median(delays), "p99, ms": quantile(delays, 0.99), "Max, ms": quantile(delays, 1) };
}

async function openWatchers(node) {
  const opened = [];
  await forEachNumber(watchers, async (number) => opened.push(await openWatcher(node, `idle/${number}/`)), CONCURRENCY);
  return opened;
}

/** Resolves once the prefix is listed. The package would put 64 prefixes on one stream. */
async function openWatcher(node, prefix) {
  const field = (number, bytes) => [number * 8 + 2, bytes.length, ...bytes];
  const message = field(1, [...field(1, Buffer.from(BUCKET)), ...field(2, Buffer.from(prefix))]);
  const options = { method: "POST", agent: false, headers: { "content-type": "application/grpc-web+proto" } };
  const sent = request(`${node.url}/holdfast.v1.Watch/Watch`, options).end(Buffer.from([0, 0, 0, 0, message.length, ...message]));
  const [response] = await once(sent, "response");
  const listed = Buffer.from([3 * 8, 1]);
  return new Promise((onListed, onError) => {
    response.on("data", (bytes) => bytes.includes(listed) && onListed(response));
    response.on("close", () => onError(new Error(`the watch of ${prefix} ended: ${response.headers["grpc-message"]}`)));
  });
}
