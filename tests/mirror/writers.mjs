// Clients that create, replace and delete objects through all nodes of a site, and their own record of each write.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { forEachNumber } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";

export const BUCKETS = { plain: "", versioned: "versioning = true" };
const KEYS_PER_WRITER = 53;
/** With two writers in a bucket and two runs, this stays within the mirror's default limit. */
const DELETES_PER_WRITER = 15;
const PAUSE_MS = 40;

export class Writers {
  /** In the order of sending. A delete has no `body`, and a write without an answer has no `acknowledgedMs`. */
  writes = [];
  #isStopping = false;
  #running;

  /** `label` makes this run's bodies and new keys unique. Each key has one writer, so its writes are ordered. */
  constructor(nodes, token, label) {
    const folders = Object.keys(BUCKETS).flatMap((bucket) => [`${bucket}/one`, `${bucket}/two`]);
    this.#running = Promise.all(folders.map((folder) => this.#write(folder, { nodes, token, label })));
  }

  untilMore(count) {
    const wanted = this.writes.length + count;
    return Promise.race([this.#running, until(`${count} more writes are sent`, () => this.writes.length >= wanted)]);
  }

  /** Sends no further writes. Only those in flight may fail. */
  stop() {
    this.#isStopping = true;
    return this.#running;
  }

  /** Asserts that the contents `after` follow from `before` by these writes, with all that were acknowledged before `horizonMs`. */
  assertKept({ before, after, horizonMs = Infinity }) {
    for (const name of new Set([...before.keys(), ...after.keys(), ...this.writes.map((write) => write.name)])) {
      const states = [{ body: before.get(name), acknowledgedMs: -Infinity }, ...this.writes.filter((write) => write.name === name)];
      const allowed = states.slice(states.findLastIndex(({ acknowledgedMs }) => acknowledgedMs < horizonMs)).map(({ body }) => body);
      assert(allowed.includes(after.get(name)), `${name} is ${after.get(name)}, and not one of ${JSON.stringify(allowed)}`);
    }
  }

  async #write(folder, { nodes, token, label }) {
    for (let number = 0; !this.#isStopping; number++) {
      const key = number % 5 === 0 ? `${label}-${number}` : number % KEYS_PER_WRITER;
      const isDelete = number % 7 === 6 && number > KEYS_PER_WRITER && number <= KEYS_PER_WRITER + 7 * DELETES_PER_WRITER;
      const write = { name: `${folder}/${key}`, body: isDelete ? undefined : `${label} ${folder} ${number}` };
      this.writes.push(write);
      const sent = nodes[number % nodes.length].object(isDelete ? "DELETE" : "PUT", write.name, { token, body: write.body });
      const { status, text } = await sent.catch((error) => ({ text: error.message }));
      if (status < 300 || (isDelete && status === 404)) write.acknowledgedMs = performance.now();
      else assert(this.#isStopping, `${write.name}: ${status} ${text}`);
      await sleep(PAUSE_MS);
    }
  }
}

/** The body of each current object, by its bucket and key. */
export async function contents(node) {
  const bodies = new Map();
  for (const bucket of Object.keys(BUCKETS)) {
    const names = (await node.list(bucket)).map(({ key }) => `${bucket}/${key}`);
    await forEachNumber(names.length, async (number) => bodies.set(names[number], (await node.object("GET", names[number])).text));
  }
  return bodies;
}
