/** Decides when a signer asks for its next key, and tells its subscribers. */

import { onAbort } from "./abort.js";
import { CancelledError, StoreError } from "./errors.js";
import { backoffMs, now } from "./limits.js";
import { wrongType } from "./words.js";

/** Timers stand still while a device sleeps, so the clock is read at least this often. */
const CHECK_MS = 10_000;
/** Spaces the requests at the end of a window, while the nodes' clocks disagree about it. */
const INTERVAL_MS_MIN = 100;
/** After failures the pause doubles from the first value to the second. */
const RETRY_MS = [500, 30_000] as const;
/** Events after which timers may be late, or a failed request may succeed. */
const WAKING = ["online", "visibilitychange", "pageshow"];

/** The result of one request. */
export interface Renewed {
  readonly changed: boolean;
  /** Infinity: never. */
  readonly dueInMs: number;
}

/** It has a timer and event listeners only while it has subscribers and has not ended. */
export class Renewal {
  /** Why the last request failed. A `CancelledError` is final. */
  error: StoreError | undefined;
  readonly #closed: AbortSignal;
  readonly #request: () => Promise<Renewed>;
  readonly #listeners = new Set<() => void>();
  /** By both clocks: the monotonic one may stop during sleep, and the user may set the other back. */
  #due = { wallMs: 0, monotonicMs: 0 };
  #failures = 0;
  #running: Promise<void> | undefined;
  #stopWaiting: (() => void) | undefined;

  constructor(dueInMs: number, closed: AbortSignal, request: () => Promise<Renewed>) {
    this.#closed = closed;
    this.#request = request;
    this.#dueIn(dueInMs);
  }

  subscribe(listener: () => void): () => void {
    if (typeof listener !== "function") {
      throw wrongType("the listener", "a function", listener);
    }
    // The same function may be subscribed twice.
    const entry = (): void => listener();
    this.#listeners.add(entry);
    this.#schedule();
    return () => {
      this.#listeners.delete(entry);
      this.#schedule();
    };
  }

  /** Renews now. Concurrent calls share one request. */
  run(): Promise<void> {
    if (this.error instanceof CancelledError) {
      return Promise.reject(this.error);
    }
    this.#running ??= this.#request().then(({ changed, dueInMs }) => {
      this.error = undefined;
      this.#failures = 0;
      this.#settle(dueInMs, changed);
    }, (error: unknown) => {
      this.error = error instanceof StoreError ? error : undefined;
      this.#settle(backoffMs(this.#failures++, ...RETRY_MS), this.error?.code === "user-changed");
      throw error;
    });
    return this.#running;
  }

  #settle(dueInMs: number, notify: boolean): void {
    this.#running = undefined;
    this.#dueIn(dueInMs);
    this.#schedule();
    for (const listener of notify ? this.#listeners : []) {
      // A listener that throws is reported like any uncaught error, and stops no other.
      queueMicrotask(() => this.#listeners.has(listener) && listener());
    }
  }

  #dueIn(givenMs: number): void {
    const ms = Math.max(givenMs, INTERVAL_MS_MIN);
    this.#due = { wallMs: Date.now() + ms, monotonicMs: now() + ms };
  }

  #schedule(): void {
    this.#stopWaiting?.();
    this.#stopWaiting = undefined;
    const leftMs = Math.min(this.#due.wallMs - Date.now(), this.#due.monotonicMs - now());
    const hasEnded = this.#closed.aborted || this.error instanceof CancelledError || leftMs === Infinity;
    if (hasEnded || this.#listeners.size === 0 || this.#running !== undefined) {
      return;
    }
    const renew = (): void => void this.run().catch(() => undefined);
    if (leftMs <= 0) {
      renew();
      return;
    }
    const check = (): void => this.#schedule();
    const wake = this.#failures > 0 ? renew : check;
    const timer = setTimeout(check, Math.min(leftMs, CHECK_MS));
    const unlisten = onAbort(this.#closed, check);
    for (const event of WAKING) globalThis.addEventListener?.(event, wake);
    this.#stopWaiting = () => {
      clearTimeout(timer);
      unlisten();
      for (const event of WAKING) globalThis.removeEventListener?.(event, wake);
    };
  }
}
