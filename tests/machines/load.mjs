// Writes that go on through a test's faults, and the proof that none was lost.

import assert from "node:assert/strict";
import http from "node:http";
import https from "node:https";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

import { until } from "../harness/wait.mjs";

const WRITES_MAX = 5000;

/** One writer for each of `urls`. `options` are those of `https.request`. */
export class Load {
  /** The answers to the writes that failed. */
  failures = [];
  #acknowledged = [];
  #isOver = false;
  #options;
  #writers;

  constructor(scope, urls, options = {}) {
    this.#options = options;
    this.#writers = Promise.all(urls.map((url, number) => this.#write(url, number)));
    scope.defer(() => this.#stop());
  }

  async send(method, url, body) {
    const response = await new Promise((resolve, reject) => {
      const options = { ...this.#options, method, agent: false, signal: AbortSignal.timeout(15_000) };
      (url.startsWith("https") ? https : http).request(url, options, resolve).on("error", reject).end(body);
    });
    return { status: response.statusCode, text: await text(response) };
  }

  /** As a client does that is given a new key or CA. */
  use(options) {
    this.#options = options;
  }

  goesOn() {
    const goal = this.#acknowledged.length + 20;
    return until("writes go on", () => this.#acknowledged.length >= goal);
  }

  async verify(url) {
    await this.goesOn();
    await this.#stop();
    for (const path of this.#acknowledged) assert.deepEqual(await this.send("GET", url + path), { status: 200, text: path });
  }

  async #write(url, number) {
    for (let count = 0; !this.#isOver && count < WRITES_MAX; count++) {
      const path = `/o/load/${number}-${count}`;
      const answer = await this.send("PUT", url + path, path).catch((error) => error);
      if (answer.status === 200) this.#acknowledged.push(path);
      else this.failures.push(answer);
      await sleep(100);
    }
  }

  #stop() {
    this.#isOver = true;
    return this.#writers;
  }
}
