// Puts, overwrites, deletes and reads through every serving machine, and the check that no acknowledged write is lost or undone.
// No request is retried.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import https from "node:https";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

import { until } from "../../harness/wait.mjs";
import { url } from "../cluster.mjs";
import { Dice } from "./dice.mjs";

const PAUSE_MS = 500;
/** More than fit into the runner's 40 minutes. */
const ROUNDS_MAX = 5000;
/** A body above 1 MiB is replicated apart from its record. */
const LARGE_BYTES = 1_200_000;
const LARGE_EVERY = 40;
const READERS = 8;
const ABSENT = "absent";

const digest = (body) => createHash("sha256").update(body).digest("hex").slice(0, 16);

export class Ledger {
  /** The machines that get requests, as from a load balancer. */
  serving = new Set();
  counts = { acknowledged: 0, large: 0, failed: 0, verified: 0 };
  /** Each has the `values` that were sent, in order, and the index of the last `acknowledged` one. */
  #keys = [];
  #wrongReads = [];
  #failures = [];
  #rounds = new Map();
  #isOver = false;
  #credentials;

  /** `credentials` returns the present options for `https.request`. */
  constructor(scope, names, credentials) {
    this.#credentials = credentials;
    const writers = Promise.all(names.map((name) => this.#work(name)));
    scope.defer(() => {
      this.#isOver = true;
      return writers;
    });
  }

  /** Without an answer, `status` is the error's code. */
  async send(address, { body, ...options } = {}) {
    try {
      const all = { ...this.#credentials(), agent: false, signal: AbortSignal.timeout(30_000), ...options };
      const response = await new Promise((resolve, reject) => https.request(address, all, resolve).on("error", reject).end(body));
      return { status: response.statusCode, body: await buffer(response) };
    } catch (error) {
      return { status: error.code, body: error.message };
    }
  }

  goesOn(writes = 8) {
    const goal = this.counts.acknowledged + writes;
    return until("writes go on", () => this.counts.acknowledged >= goal);
  }

  /** Requires that every request succeeds that begins during `action`, or just after it. */
  async withoutFailures(action) {
    await Promise.all(this.#rounds.values());
    const before = this.#failures.length;
    await action();
    await this.goesOn();
    await Promise.all(this.#rounds.values());
    assert.deepEqual(this.#failures.slice(before), [], "requests have failed");
  }

  /** Reads every key once, through the serving machines in turn. */
  async verify() {
    const names = [...this.serving];
    const agent = new https.Agent({ keepAlive: true });
    const queue = [...this.#keys].entries();
    const unserved = [];
    const reader = async () => {
      for (const [index, key] of queue) {
        const failure = await this.#read(names[index % names.length], key, agent);
        if (failure) return unserved.push(failure);
        this.counts.verified++;
      }
    };
    await Promise.all(Array.from({ length: READERS }, reader));
    agent.destroy();
    assert.deepEqual({ wrong: this.#wrongReads, unserved }, { wrong: [], unserved: [] });
  }

  async #work(name) {
    const dice = new Dice(`writer ${name}`);
    for (let round = 0; round < ROUNDS_MAX && !this.#isOver; round++) {
      if (this.serving.has(name)) this.#rounds.set(name, this.#round(name, round, dice));
      await this.#rounds.get(name);
      await sleep(PAUSE_MS);
    }
  }

  async #round(name, round, dice) {
    // A write without an answer may still happen, so its key is not written again.
    const settled = this.#keys.filter((key) => key.acknowledged === key.values.length - 1);
    const kind = settled.length === 0 ? "create" : dice.pick(["create", "create", "overwrite", "overwrite", "delete"]);
    // Older keys stay untouched, since a new write would hide their loss.
    const key = kind === "create" ? { path: `/o/ledger/${name}-${round}`, values: [ABSENT], acknowledged: 0 } : dice.pick(settled.slice(-10));
    if (kind === "create") this.#keys.push(key);
    const bytes = this.counts.acknowledged % LARGE_EVERY === 0 ? LARGE_BYTES : 16 + dice.below(8000);
    const isDelete = kind === "delete" && key.values.at(-1) !== ABSENT;
    const body = isDelete ? undefined : Buffer.alloc(bytes, `${name} ${round};`);
    const failures = [await this.#write(name, key, body)];
    if (this.serving.has(name)) failures.push(await this.#read(name, dice.pick(this.#keys), false));
    this.counts.failed = this.#failures.push(...failures.filter(Boolean));
  }

  /** Deletes if there is no body. Returns the failure, if any. */
  async #write(name, key, body) {
    const method = body ? "PUT" : "DELETE";
    key.values.push(body ? digest(body) : ABSENT);
    const answer = await this.send(url(name) + key.path, { method, body });
    if (![200, 204].includes(answer.status)) return describe(`${method} ${key.path} at ${name}`, answer);
    key.acknowledged++;
    this.counts.acknowledged++;
    if (body?.length === LARGE_BYTES) this.counts.large++;
  }

  /** Records a wrong value. Returns the failure if there is no value. */
  async #read(name, key, agent) {
    const oldest = key.acknowledged;
    const answer = await this.send(url(name) + key.path, { agent });
    if (![200, 404].includes(answer.status)) return describe(`GET ${key.path} at ${name}`, answer);
    const value = answer.status === 200 ? digest(answer.body) : ABSENT;
    if (!key.values.includes(value, oldest)) this.#wrongReads.push(`${key.path} at ${name} is ${value}, not ${key.values.slice(oldest).join(" or ")}`);
  }
}

function describe(request, { status, body }) {
  return `${new Date().toISOString()} ${request}: ${status} ${body}`.trim();
}
