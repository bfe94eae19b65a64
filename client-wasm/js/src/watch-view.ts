/** The listing of one scope, shared by all its watchers: turns a node's messages into snapshots. It does no I/O. */

import type { StoreError } from "./errors.js";
import { now } from "./limits.js";
import type { Scope } from "./list.js";
import { SortedList } from "./sorted-list.js";
import type { ListPage, ObjectInfo } from "./types.js";
import type { WatchSnapshot } from "./watch-types.js";

/** The snapshot before any message. */
export const LOADING: WatchSnapshot = { status: "loading", objects: [], prefixes: [], error: undefined };
/** A snapshot copies the listing and causes a render, so a burst gives one per frame at 60 Hz. */
const PUBLISH_INTERVAL_MS = 16;

/** A decoded WatchResponse. */
export interface ScopeMessage extends ListPage {
  readonly listing: boolean;
  readonly listed: boolean;
  readonly absent: readonly string[];
}

/** Notifies its listeners after messages and errors, whether or not the snapshot has changed. */
export class WatchView {
  readonly scope: Scope;
  /** It keeps no entries, and only reports that something may have changed. */
  readonly isUnlisted: boolean;
  /** The token that it was last listed with, or else its first watcher's. Only holders of the same token may share it. */
  token: string | undefined;
  readonly listeners = new Set<() => void>();
  snapshot = LOADING;
  /** The final error. A retry clears it, but the snapshot keeps it until there is news: a render may cause the retry. */
  failure: StoreError | undefined;
  readonly #objects = new SortedList<ObjectInfo>();
  readonly #prefixes = new SortedList<string>();
  #status = LOADING.status;
  #error: StoreError | undefined;
  #publishedAt = -Infinity;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(scope: Scope, isUnlisted = false, token?: string) {
    this.scope = scope;
    this.isUnlisted = isUnlisted;
    this.token = token;
  }

  /** Adds and notifies a listener, and clears a failure. */
  listen(listener: () => void): void {
    this.failure = undefined;
    this.listeners.add(listener);
    this.#notify(listener);
  }

  onMessage({ listing, listed, objects, prefixes, absent }: ScopeMessage): void {
    const apply = <T extends ObjectInfo | string>(list: SortedList<T>, present: readonly T[]): void => {
      if (listing) {
        list.beginListing();
      }
      for (const entry of present) {
        list.put(entry);
      }
      for (const key of absent) {
        list.delete(key);
      }
      if (listed) {
        list.endListing();
      }
    };
    if (!this.isUnlisted) {
      apply(this.#objects, objects);
      apply(this.#prefixes, prefixes);
    }
    const unfinished = this.#status === "error" ? "loading" : this.#status;
    this.#update(listed ? "live" : unfinished, undefined);
  }

  /** The stream has broken, and will be opened again. */
  onInterrupted(error: StoreError): void {
    this.#update(this.#status === "live" ? "reconnecting" : this.#status, this.#error ?? error);
  }

  onFailed(error: StoreError): void {
    this.failure = error;
    this.#update("error", this.#error?.code === error.code ? this.#error : error);
  }

  /** Forgets the listing, which the next user must not see. */
  clear(): void {
    for (const list of [this.#objects, this.#prefixes]) {
      list.beginListing();
      list.endListing();
    }
  }

  #update(status: WatchSnapshot["status"], error: StoreError | undefined): void {
    this.#status = status;
    this.#error = error;
    const waitMs = this.#publishedAt + PUBLISH_INTERVAL_MS - now();
    if (waitMs > 0) {
      this.#timer ??= setTimeout(() => this.#publish(), waitMs);
    } else {
      this.#publish();
    }
  }

  #publish(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    const [old, status, error] = [this.snapshot, this.#status, this.#error];
    const [objects, prefixes] = [this.#objects.entries(), this.#prefixes.entries()];
    if (this.isUnlisted || status !== old.status || error !== old.error || objects !== old.objects || prefixes !== old.prefixes) {
      // An application's in-place sort would corrupt the listing for every watcher.
      this.snapshot = Object.freeze({ status, objects: Object.freeze(objects), prefixes: Object.freeze(prefixes), error });
    }
    this.#publishedAt = now();
    for (const listener of this.listeners) {
      this.#notify(listener);
    }
  }

  /** In a microtask an exception is reported as uncaught, and affects neither the stream nor other listeners. */
  #notify(listener: () => void): void {
    queueMicrotask(() => this.listeners.has(listener) && listener());
  }
}
