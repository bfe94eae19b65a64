/** A list that is fetched whole, and again when it may have changed. */

import type { StoreError } from "../errors.js";
import type { BaseStore } from "../store.js";
import { UNLISTED } from "../watch-types.js";
import { retryLater } from "./retry.js";
import { endWith, SharedSource } from "./source.js";

/** A burst of changes gives two calls a second. */
const REFRESH_INTERVAL_MS = 500;

export interface ListSnapshot<Item> {
  readonly items: readonly Item[];
  readonly complete: boolean;
  readonly loading: boolean;
  readonly error: StoreError | undefined;
}

export const NO_LIST: ListSnapshot<never> = { items: [], complete: false, loading: true, error: undefined };

/** One hook's list. Its functions are stateless. */
export interface ListKind<Item> {
  readonly name: string;
  /** A command refreshes all mounted lists of its topic. Those of `history` also watch their path. */
  readonly topic: "grants" | "links" | "history";
  fetch(store: BaseStore, path: string, call: { signal: AbortSignal }): Promise<Iterable<Item>> | AsyncIterable<Item>;
}

export interface ListQuery<Item> {
  readonly kind: ListKind<Item>;
  readonly store: BaseStore;
  readonly path: string;
  readonly limit: number;
}

export class ListSource<Item> extends SharedSource<ListSnapshot<Item>> {
  readonly query: ListQuery<Item>;
  readonly #mounted: Set<ListSource<unknown>>;
  #signal = AbortSignal.abort();
  #running = Promise.resolve();
  #queued: Promise<void> | undefined;
  #failures = 0;

  /** It is in `mounted` while it has a subscriber. */
  constructor(query: ListQuery<Item>, mounted: Set<ListSource<unknown>>) {
    super(NO_LIST);
    this.query = query;
    this.#mounted = mounted;
  }

  /** Resolves after a fetch that began after this call. One runs at a time, so answers cannot overtake each other. */
  refresh(): Promise<void> {
    this.#queued ??= this.#running.then(() => {
      this.#queued = undefined;
      this.#running = this.#fetch(this.#signal);
      return this.#running;
    });
    return this.#queued;
  }

  protected start(signal: AbortSignal): void {
    const { kind, store, path } = this.query;
    let timer: ReturnType<typeof setTimeout> | undefined;
    this.#signal = signal;
    this.#mounted.add(this);
    endWith(signal, () => {
      clearTimeout(timer);
      this.#mounted.delete(this);
      // Who has access must not be shown from a stale list after a remount.
      this.publish(NO_LIST);
    });
    globalThis.document?.addEventListener("visibilitychange", () => document.hidden || this.refresh(), { signal });
    if (kind.topic === "history") {
      const options = { signal, [UNLISTED]: true };
      const watch = store.watch(path, options);
      watch.subscribe(() => {
        if (watch.getSnapshot().status === "live") {
          timer ??= setTimeout(() => {
            timer = undefined;
            void this.refresh();
          }, REFRESH_INTERVAL_MS);
        }
      });
    }
    void this.refresh();
  }

  async #fetch(signal: AbortSignal): Promise<void> {
    const { kind, store, path, limit } = this.query;
    try {
      signal.throwIfAborted();
      const items: Item[] = [];
      for await (const item of await kind.fetch(store, path, { signal })) {
        if (items.push(item) > limit) {
          break;
        }
      }
      signal.throwIfAborted();
      this.#failures = 0;
      this.publish({ items: Object.freeze(items.slice(0, limit)), complete: items.length <= limit, loading: false, error: undefined });
    } catch (cause) {
      if (!signal.aborted) {
        const [error, failures] = [cause as StoreError, ++this.#failures];
        this.publish({ ...(error.retryable ? this.getSnapshot() : NO_LIST), loading: false, error });
        retryLater(error, failures - 1, signal, () => failures === this.#failures && this.refresh());
      }
    }
  }
}
