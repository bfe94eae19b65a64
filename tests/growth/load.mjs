// Clients that write and read through a test's faults, and their own record of every acknowledged write.

import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { forEachNumber, MIB } from "../harness/server.mjs";

export const SMALL_BYTES = 4096;
export const LARGE_BYTES = 2 * MIB;
const LARGE_EVERY = 100;
const REST_MS = 200;
/** Bounds the load to about 20 minutes and 1 GB with five clients. */
const ROUNDS_MAX = 5000;

/** One client for each machine. It puts a new object and gets an old one in turn, and never retries. */
export class Load {
  /** The `name` and `bytes` of each acknowledged write. */
  acknowledged = [];
  #machines;
  #clients = [];
  #isOver = false;
  #period = newPeriod();
  /** Answers that deny an acknowledged write. */
  #losses = [];

  constructor(scope, machines) {
    this.#machines = machines;
    scope.defer(() => this.stop());
  }

  /** Writes `count` objects, all of which must succeed. */
  fill(count, bytes) {
    return forEachNumber(count, (number) => this.#put(this.#machineFor(number), `load/${bytes}/${number}`, bytes), 8);
  }

  start() {
    this.#clients = this.#machines.map((machine) => this.#run(machine));
  }

  /** The `requests`, `failures` and `longestMs` since the last call. */
  endPeriod() {
    const period = this.#period;
    this.#period = newPeriod();
    return period;
  }

  stop() {
    this.#isOver = true;
    return Promise.all(this.#clients);
  }

  /** Reads every acknowledged write back. */
  async verify() {
    assert.deepEqual(this.#losses, []);
    const read = (number) => this.#machineFor(number).assertHolds(this.acknowledged[number].name, this.acknowledged[number].bytes);
    await forEachNumber(this.acknowledged.length, read, 8);
  }

  async #run(machine) {
    for (let round = 1; round <= ROUNDS_MAX && !this.#isOver; round++) {
      await this.#attempt(() => this.#put(machine, `load/${machine.name}/${round}`, round % LARGE_EVERY ? SMALL_BYTES : LARGE_BYTES));
      const { name, bytes } = this.acknowledged[randomInt(this.acknowledged.length)];
      await this.#attempt(() => machine.assertHolds(name, bytes));
      await sleep(REST_MS);
    }
  }

  async #attempt(send) {
    const began = performance.now();
    try {
      await send();
    } catch (error) {
      const isLoss = error.status === 404 || error instanceof assert.AssertionError;
      (isLoss ? this.#losses : this.#period.failures).push(error.message);
    }
    this.#period.requests++;
    this.#period.longestMs = Math.max(this.#period.longestMs, Math.round(performance.now() - began));
  }

  async #put(machine, name, bytes) {
    await machine.put(name, bytes);
    this.acknowledged.push({ name, bytes });
  }

  #machineFor(number) {
    return this.#machines[number % this.#machines.length];
  }
}

function newPeriod() {
  return { requests: 0, failures: [], longestMs: 0 };
}
