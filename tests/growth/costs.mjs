// Measures a start, an idle second and a request. Each cost is `{ opens, packets, cpuMs, rssMiB }`.

import { setTimeout as sleep } from "node:timers/promises";

import { quantile } from "../operations/costs.mjs";
import { attachOpenCounter, cpuCounter, openCounterFromStart, packetCounter, resourcesOf } from "./counters.mjs";

const STARTS = 3;
/** A start includes the background work that follows readiness. */
const AFTER_READY_MS = 2000;
/** One period of the heartbeats between peers, and of those to watchers. */
const IDLE_S = 10;
/** Two periods of a disk's health probe. */
const TRACED_IDLE_S = 4;
const TRACED_SAMPLES = 4;

const median = (values) => quantile(values, 0.5);
/** For packets. A request makes a node send the heartbeats that are due, and among 36 disks that hits about every other request. */
const lowerQuartile = (values) => quantile(values, 0.25);
const mean = (values) => values.reduce((sum, value) => sum + value, 0) / values.length;
const largestRssMiB = (machines) => Math.max(...machines.map((machine) => resourcesOf(machine).rssMiB));

/** The median start of one process after SIGTERM. */
export async function costOfStart(scope, machine) {
  const starts = [];
  const traced = openCounterFromStart(scope);
  await machine.stop();
  await machine.start(traced.wrapper);
  await sleep(AFTER_READY_MS);
  const opens = traced.opens();
  for (let count = 0; count < STARTS; count++) {
    await machine.stop();
    const cpu = cpuCounter([machine]);
    const packets = packetCounter();
    await machine.start();
    await sleep(AFTER_READY_MS);
    starts.push({ cpuMs: cpu(), packets: packets(), rssMiB: resourcesOf(machine).rssMiB });
  }
  return { opens, ...summarize(starts, median) };
}

/** The mean second. `quietPackets` leaves out the bursts of heartbeats and anti-entropy. */
export async function costOfIdling(scope, machines) {
  const cpu = cpuCounter(machines);
  const packets = packetCounter();
  const began = performance.now();
  const seconds = [];
  for (let second = 1; second <= IDLE_S; second++) {
    await sleep(began + second * 1000 - performance.now());
    seconds.push({ cpuMs: cpu(), packets: packets() });
  }
  const rssMiB = largestRssMiB(machines);
  const { opens, detach } = await attachOpenCounter(scope, machines);
  await sleep(TRACED_IDLE_S * 1000);
  const opensPerSecond = opens() / TRACED_IDLE_S;
  await detach();
  return { opens: opensPerSecond, ...summarize(seconds, mean), rssMiB, quietPackets: summarize(seconds, lowerQuartile).packets };
}

/**
 * The cost of `act`, which gets a rising number, and of the work that follows it within `restMs`. Each call is followed by an equally
 * long pause, and the typical pause is subtracted from the typical call. `gapMs` pass before each call, and are not measured.
 */
export async function costOfRequest(scope, machines, act, { samples = 21, restMs = 20, gapMs = 0 } = {}) {
  let number = 0;
  const measureCall = async (read) => {
    await sleep(gapMs);
    read();
    const began = performance.now();
    await act(number++);
    await sleep(restMs);
    const tookMs = performance.now() - began;
    return { tookMs, ...read() };
  };
  const cpu = cpuCounter(machines);
  const packets = packetCounter();
  const read = () => ({ cpuMs: cpu(), packets: packets() });
  const calls = [];
  const pauses = [];
  await measureCall(read);
  for (let sample = 0; sample < samples; sample++) {
    calls.push(await measureCall(read));
    await sleep(calls.at(-1).tookMs);
    pauses.push(read());
  }
  const beyondBackground = (name, statistic) => summarize(calls, statistic)[name] - summarize(pauses, statistic)[name];
  const rssMiB = largestRssMiB(machines);

  const { opens, detach } = await attachOpenCounter(scope, machines);
  const traced = [];
  for (let sample = 0; sample < TRACED_SAMPLES; sample++) traced.push(await measureCall(() => ({ opens: opens() })));
  await detach();
  // Timers open files too, but not during every call.
  const leastOpens = Math.min(...traced.map((call) => call.opens));
  return { opens: leastOpens, packets: beyondBackground("packets", lowerQuartile), cpuMs: beyondBackground("cpuMs", median), rssMiB };
}

function summarize(samples, statistic) {
  return Object.fromEntries(Object.keys(samples[0]).map((name) => [name, statistic(samples.map((sample) => sample[name]))]));
}
