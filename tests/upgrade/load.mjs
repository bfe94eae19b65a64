// Bounded background load that records every acknowledged write and every failed call.

import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { until } from "../harness/wait.mjs";
import { BUCKET } from "./version.mjs";

/** With the pause between steps, this also bounds the number of calls. */
const DURATION_MS_MAX = 60 * 60_000;
const COUNTERS = ["counter-0", "counter-1"];

const digestOf = (bytes) => createHash("sha256").update(new Uint8Array(bytes)).digest("hex");

export class Load {
  #digests = new Map();
  #increments = new Map(COUNTERS.map((key) => [key, 0]));
  #failures = [];
  #workers = [];
  #deadline = performance.now() + DURATION_MS_MAX;

  /** Each version's clients put new objects, and its package competes with the others for the same counters. */
  static async start(scope, versions, nodes) {
    const load = new Load();
    // After a failed step, the load must not keep the process running.
    scope.defer(() => {
      load.#deadline = 0;
    });
    for (const key of COUNTERS) await versions[0].store(nodes).put(key, "0");
    for (const version of versions) {
      const store = version.store(nodes);
      const cli = version.cli(nodes);
      const byPackage = (key, bytes) => store.put(key, bytes);
      const byCli = (key, bytes) => cli.put(`${BUCKET}/${key}`, bytes);
      load.#repeat(`${version.name}-small`, 100, (key) => load.#put(byPackage, key, 1_000));
      load.#repeat(`${version.name}-large`, 1_000, (key) => load.#put(byPackage, key, 2_500_000));
      load.#repeat(`${version.name}-cli`, 1_000, (key) => load.#put(byCli, key, 1_200_000));
      for (const key of COUNTERS) load.#repeat(`${version.name}-${key}`, 150, () => load.#increment(store, key));
    }
    return load;
  }

  /** Waits until every worker has begun and finished another step, so that no state of the cluster goes untested. */
  async advance() {
    const targets = this.#workers.map(({ steps }) => steps + 2);
    await until("the load advances", () => {
      assert.deepEqual(this.#failures, []);
      return this.#workers.every(({ steps }, index) => steps >= targets[index]);
    });
  }

  async stop() {
    this.#deadline = 0;
    await Promise.all(this.#workers.map(({ done }) => done));
    assert.deepEqual(this.#failures, []);
  }

  /** Reads everything back after `stop`. */
  async verify(store) {
    for (const [key, digest] of this.#digests) {
      assert.equal(digestOf(await (await store.get(key)).arrayBuffer()), digest, `${key} has different bytes`);
    }
    for (const [key, acknowledged] of this.#increments) {
      const value = Number(await (await store.get(key)).text());
      assert.equal(value, acknowledged, `${key} is ${value} after ${acknowledged} acknowledged increments`);
    }
  }

  summary() {
    const increments = [...this.#increments.values()].reduce((sum, count) => sum + count);
    return `${this.#digests.size} puts, ${increments} increments, ${this.#failures.length} failed calls`;
  }

  #repeat(name, pauseMs, step) {
    const worker = { steps: 0 };
    const loop = async () => {
      for (; performance.now() < this.#deadline; worker.steps++) {
        await step(`load/${name}/${worker.steps}`).catch((error) =>
          this.#failures.push(`${name}: ${error.code}: ${error.message}`),
        );
        await sleep(pauseMs);
      }
    };
    worker.done = loop();
    this.#workers.push(worker);
  }

  async #put(put, key, size) {
    const bytes = randomBytes(size);
    const digest = digestOf(bytes);
    await put(key, bytes);
    this.#digests.set(key, digest);
  }

  async #increment(store, key) {
    const current = await store.get(key);
    try {
      await store.put(key, String(Number(await current.text()) + 1), { ifMatch: current.info.version });
      this.#increments.set(key, this.#increments.get(key) + 1);
    } catch (error) {
      if (error.code !== "condition-failed") throw error;
    }
  }
}
