// Measures a start, an idle second and a request. Each cost is `{ opens, packets, cpuMs, rssMiB }`.

import { setTimeout as sleep } from "node:timers/promises";

import { cpuCounter, resourcesOf } from "../bench/processes.mjs";
import { byFigure, mean, median, quantile } from "../bench/statistics.mjs";
import { attachOpenCounter, openCounterFromStart, packetCounter } from "./counters.mjs";

/** A start includes the background work that follows readiness. */
const AFTER_READY_MS = 2000;
/** One period of the heartbeats between peers, and of those to watchers. */
const IDLE_S = 10;
/** Two periods of a disk's health probe. */
const TRACED_IDLE_S = 4;
const TRACED_SAMPLES = 4;
const REQUEST_ROUNDS = 21;

/** For packets. A request makes a node send the heartbeats that are due, and among 36 disks that hits about every other request. */
const lowerQuartile = (values) => quantile(values, 0.25);
const largestRssMiB = (machines) => Math.max(...machines.map((machine) => resourcesOf(machine).rssMiB));

export class Costs {
  #bench;

  constructor(bench) {
    this.#bench = bench;
  }

  /** The median start of one process after SIGTERM. Tracing slows a start, so each round has a traced one and a timed one. */
  async ofStart(scope, machine) {
    const afterReadyMs = this.#bench.size({ full: AFTER_READY_MS, smoke: 100 });
    const starts = await this.#bench.repeat(async () => {
      const traced = openCounterFromStart(scope);
      await machine.stop();
      await machine.start(traced.wrapper);
      await sleep(afterReadyMs);
      const opens = traced.opens();
      await machine.stop();
      const cpu = cpuCounter([machine]);
      const packets = packetCounter();
      await machine.start();
      await sleep(afterReadyMs);
      return { opens, cpuMs: cpu(), packets: packets(), rssMiB: resourcesOf(machine).rssMiB };
    });
    return byFigure(starts, median);
  }

  /** The median of each round's mean second. `quietPackets` leaves out the bursts of heartbeats and anti-entropy. */
  async ofIdling(scope, machines) {
    const idleS = this.#bench.size({ full: IDLE_S, smoke: 1 });
    const tracedS = this.#bench.size({ full: TRACED_IDLE_S, smoke: 0.2 });
    const rounds = await this.#bench.repeat(async () => {
      const cpu = cpuCounter(machines);
      const packets = packetCounter();
      const began = performance.now();
      const seconds = [];
      for (let second = 1; second <= idleS; second++) {
        await sleep(began + second * 1000 - performance.now());
        seconds.push({ cpuMs: cpu(), packets: packets() });
      }
      const rssMiB = largestRssMiB(machines);
      const { opens, detach } = await attachOpenCounter(scope, machines);
      await sleep(tracedS * 1000);
      const opensPerSecond = opens() / tracedS;
      await detach();
      return { opens: opensPerSecond, ...byFigure(seconds, mean), rssMiB, quietPackets: byFigure(seconds, lowerQuartile).packets };
    });
    return byFigure(rounds, median);
  }

  /**
   * The cost of `act`, which gets a rising number, and of the work that follows it within `restMs`. A round is a call and an equally
   * long pause, and the typical pause is subtracted from the typical call. `gapMs` pass before each call, and are not measured.
   */
  async ofRequest(scope, machines, act, { rounds = REQUEST_ROUNDS, restMs = 20, gapMs = 0 } = {}) {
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
    const measureRound = async () => {
      const call = await measureCall(read);
      await sleep(call.tookMs);
      return { call, pause: read() };
    };
    const { call, pause } = byFigure(await this.#bench.repeat(measureRound, { rounds, warmUp: true }));
    const beyondBackground = (name, statistic) => byFigure(call, statistic)[name] - byFigure(pause, statistic)[name];
    const rssMiB = largestRssMiB(machines);

    const { opens, detach } = await attachOpenCounter(scope, machines);
    const traced = [];
    for (let sample = 0; sample < TRACED_SAMPLES; sample++) traced.push(await measureCall(() => ({ opens: opens() })));
    await detach();
    // Timers open files too, but not during every call.
    const leastOpens = Math.min(...byFigure(traced).opens);
    return { opens: leastOpens, packets: beyondBackground("packets", lowerQuartile), cpuMs: beyondBackground("cpuMs", median), rssMiB };
  }
}
