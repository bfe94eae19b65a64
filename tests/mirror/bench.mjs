// Measures a mirror between two secured nodes on loopback: the first copy, the lag, and the cost to the source. Needs Linux and rclone.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { Benchmark, secondsOf } from "../bench/driver.mjs";
import { ROUNDS_MIN } from "../bench/options.mjs";
import { cpuCounter } from "../bench/processes.mjs";
import { byFigure, median, quantile } from "../bench/statistics.mjs";
import { Scope } from "../harness/scope.mjs";
import { MIB } from "../harness/server.mjs";
import { fill, Mirror, setBucket, startSites } from "./sites.mjs";

const bench = Benchmark.fromCommandLine({
  summary: "Measures a mirror's first copy against `rclone sync`, its lag, and its cost to the source.",
  options: { scale: { type: "number", default: 1, smoke: 0.01, positional: true, help: "Multiplies the numbers of objects and of short rounds" } },
});
const scaled = (count) => Math.ceil(count * bench.options.scale);
const BODY = randomBytes(4096);

const scope = new Scope();
const [a, b] = await startSites(scope);
const mirror = new Mirror(scope, a, b);
await firstCopy("small", scaled(4000), BODY);
await firstCopy("large", scaled(16), randomBytes(16 * MIB));
for (const bucket of ["followed", "plain"]) await setBucket(a, bucket, "");
const follower = await mirror.follow("--bucket=followed");
await lag(scaled(2000));
await sourceCost({ rounds: Math.max(scaled(15), ROUNDS_MIN), count: 200 });
await scope.close();

/** rclone gets 16 transfers in place of its default of 4. */
async function firstCopy(name, count, body) {
  const remote = ({ url, s3 }) => s3.config.credentials().then((key) => `:s3,provider=Other,endpoint='${url}',access_key_id=${key.accessKeyId},secret_access_key=${key.secretAccessKey}:`);
  const from = await remote(a);
  const to = await remote(b);
  const side = (spawn) => (round) => secondsOf(async () => {
    const program = spawn(name + round);
    assert.equal(await program.exited, 0, program.stderr);
  });
  const sides = {
    mirror: side((bucket) => mirror.spawn(`--bucket=${bucket}`)),
    "rclone sync": side((bucket) => scope.spawn("rclone", "rclone", ["sync", "--config=", "--transfers=16", from + bucket, `${to}${bucket}-rclone`])),
  };
  const beforeRound = (round) => fill(a, `${name}${round}/`, count, body);
  await bench.compare(`First copy of ${count} × ${body.length / 1024} KiB, seconds`, sides, { beforeRound });
}

/** From a put's acknowledgement until the target serves it, polled every 50 ms. Puts start on schedule, however slow the earlier ones are. */
async function lag(count) {
  const measure = async (key) => {
    await a.put(`followed/${key}`, BODY);
    const startMs = performance.now();
    do {
      assert(performance.now() - startMs < 30_000, follower.stderr);
      await sleep(50);
    } while ((await b.object("HEAD", `followed/${key}`)).status !== 200);
    return performance.now() - startMs;
  };
  await measure("first");
  const samples = await bench.repeat(async (round) => {
    const lags = await Promise.all(Array.from({ length: count }, (_, number) => sleep(10 * number, `${round}-${number}`).then(measure)));
    return { "p50, ms": median(lags), "p99, ms": quantile(lags, 0.99) };
  });
  bench.printSamples(`Lag of ${count} puts at 100 a second`, byFigure(samples));
}

/** The follower is suspended during the puts, which separates their cost, with the watch's, from that of its reads. */
async function sourceCost({ rounds, count }) {
  const micros = async (action) => {
    const cpuMs = cpuCounter([a]);
    await action();
    // The watch sends its last batch.
    await sleep(150);
    return (1000 * cpuMs()) / count;
  };
  const puts = (bucket) => (round) => micros(() => fill(a, `${bucket}/${round}/`, count, BODY));
  const reads = [];
  let copied;
  const suspend = async () => {
    copied = await follower.metric("copied_total", "followed");
    follower.kill("SIGSTOP");
  };
  const catchUp = () => {
    follower.kill("SIGCONT");
    return follower.until("it has caught up", async () => (await follower.metric("copied_total", "followed")) >= copied + count);
  };
  const afterRound = async () => reads.push(await micros(catchUp));
  await bench.compare("Source CPU per put, µs", { followed: puts("followed"), plain: puts("plain") }, { rounds, beforeRound: suspend, afterRound });
  bench.printSamples("Source CPU per put, µs", { "The follower's reads": reads });
}
