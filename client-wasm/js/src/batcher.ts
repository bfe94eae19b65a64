/**
 * Coalesces small concurrent calls, without a timer: a batch takes the calls of one microtask turn, and those that arrive
 * while the previous batch for the same node is still queued. A lone call leaves at once, as an ordinary request.
 */

import { Batch, type BatchItem, type BatchKind } from "./batch.js";
import type { Client } from "./client.js";
import { type Limits, now } from "./limits.js";

/** Calls with one token for one node, with the same timeout. */
interface Group<T> {
  readonly name: string;
  /** The batch that still takes calls. */
  open: Batch<T> | undefined;
  /** Closes the open batch at its deadline, so that it fails in time. */
  timer: ReturnType<typeof setTimeout> | undefined;
  /** Closed batches that wait for a ticket. */
  queued: number;
}

/** Collects the calls of one kind. */
export class Batcher<T> {
  readonly #client: Client;
  readonly #kind: BatchKind<T>;
  readonly #groups = new Map<string, Group<T>>();

  constructor(client: Client, kind: BatchKind<T>) {
    this.#client = client;
    this.#kind = kind;
  }

  /** Carries out one valid call. The core must be loaded, and the caller identified. */
  submit(item: BatchItem<T>, limits: Limits): Promise<T> {
    const { bucket, key } = item.operation;
    const name = `${limits.timeoutMs} ${limits.caller?.batchGroup} ${this.#client.handle.use((core) => core.leaderUrl(bucket, key))}`;
    const group = this.#groups.get(name) ?? { name, open: undefined, timer: undefined, queued: 0 };
    this.#groups.set(name, group);
    if (group.open?.fits(item) === false) {
      this.#close(group);
    }
    if (group.open === undefined) {
      group.open = new Batch(this.#client, this.#kind);
      void Promise.resolve().then(() => this.#advance(group));
    }
    if (group.queued > 0 && limits.deadline < group.open.deadline) {
      clearTimeout(group.timer);
      group.timer = setTimeout(() => this.#close(group), Math.max(0, limits.deadline - now()));
    }
    return group.open.add(item, limits);
  }

  #advance(group: Group<T>): void {
    if (group.queued === 0) {
      this.#close(group);
    }
    if (group.queued === 0 && this.#groups.get(group.name) === group) {
      this.#groups.delete(group.name);
    }
  }

  #close(group: Group<T>): void {
    const batch = group.open;
    clearTimeout(group.timer);
    if (batch !== undefined) {
      group.open = undefined;
      group.queued += 1;
      void batch.run(() => {
        group.queued -= 1;
        this.#advance(group);
      });
    }
  }
}
