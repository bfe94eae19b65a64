// A hook with a receiver of its own, managed through the command line.

import assert from "node:assert/strict";

import { until } from "../../harness/wait.mjs";
import { Receiver } from "./receiver.mjs";

export const ALLOW_LOOPBACK = "--hook-hosts=127.0.0.1";

export const bySequence = (events) => events.toSorted((a, b) => (a.data.sequence < b.data.sequence ? -1 : 1));

/** The kinds of each key's events in order, as in `{ "a.txt": "created deleted" }`. */
export function kindsByKey(events) {
  const kinds = {};
  for (const { type, data } of bySequence(events)) kinds[data.key] = `${kinds[data.key] ?? ""} ${type.replace("object.", "")}`.trim();
  return kinds;
}

export class Hook {
  /** By default, the bucket has the hook's name. */
  static async create({ scope, cli }, name, { bucket = name, flags = [] } = {}) {
    const hook = new Hook(cli, name, bucket, await Receiver.start(scope));
    await hook.set(...flags);
    return hook;
  }

  constructor(cli, name, bucket, receiver) {
    Object.assign(this, { cli, name, bucket, receiver });
  }

  async set(...flags) {
    this.secret = (await this.run("set", `--bucket=${this.bucket}`, `--url=${this.receiver.url}`, ...flags)).trim();
  }

  run(command, ...args) {
    return this.cli.run("hook", command, this.name, ...args);
  }

  async json(command, ...args) {
    return JSON.parse(await this.run(command, ...args, "--json"));
  }

  /** Its entry in `hook list`. */
  async status() {
    return JSON.parse(await this.cli.run("hook", "list", "--json")).find(({ name }) => name === this.name);
  }

  untilRequests(count) {
    return until(`${this.name} has sent ${count} requests`, () => this.receiver.requests.length >= count);
  }

  untilQueued(state, count) {
    return until(`${this.name} has ${count} ${state} deliveries`, async () => (await this.status())[state] === count);
  }

  /** Resolves to the oldest pending delivery, once an attempt of it has failed. */
  async untilAttempted() {
    let delivery;
    await until(`an attempt of ${this.name} is recorded`, async () => {
      [delivery] = await this.json("deliveries");
      return delivery?.last_answer;
    });
    return delivery;
  }

  /** Waits for `count` events and an empty queue, and asserts that no others came. */
  async delivered(count) {
    await until(`${this.name} has delivered ${count} events`, () => this.receiver.events.length >= count).catch((error) => {
      throw new Error(`${error.message}; it has ${this.receiver.events.length}`);
    });
    await this.untilQueued("pending", 0);
    const { events } = this.receiver;
    assert.equal(events.length, count, `${this.name} has delivered ${events.length} events, not ${count}`);
    return events;
  }

  /** Waits for exactly these events, in the form of `kindsByKey`. Resolves to them, with each key's in order. */
  async assertDelivers(expected) {
    const count = Object.values(expected).join(" ").split(" ").length;
    // The difference says more than a timeout or a count.
    return bySequence(await this.delivered(count).finally(() => assert.deepEqual(kindsByKey(this.receiver.events), expected)));
  }
}
