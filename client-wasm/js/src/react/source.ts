/** External stores in the shape of React's `useSyncExternalStore`, which do their work only while they have a subscriber. */

export interface Source<Snapshot> {
  subscribe(listener: () => void): () => void;
  /** The same object until something changes. */
  getSnapshot(): Snapshot;
}

/** A source that many components share. */
export abstract class SharedSource<Snapshot> implements Source<Snapshot> {
  readonly #listeners = new Set<() => void>();
  #snapshot: Snapshot;
  #running: AbortController | undefined;

  constructor(initial: Snapshot) {
    this.#snapshot = initial;
  }

  get isIdle(): boolean {
    return this.#running === undefined;
  }

  getSnapshot(): Snapshot {
    return this.#snapshot;
  }

  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    if (this.#running === undefined) {
      this.#running = new AbortController();
      this.start(this.#running.signal);
    }
    return () => {
      this.#listeners.delete(listener);
      // Deferred, so that StrictMode's second subscription, or the next component of one commit, repeats no request.
      queueMicrotask(() => {
        if (this.#listeners.size === 0) {
          this.#running?.abort();
          this.#running = undefined;
        }
      });
    };
  }

  /** Called for the first subscriber. `signal` is aborted after the last. */
  protected abstract start(signal: AbortSignal): void;

  protected publish(snapshot: Snapshot): void {
    this.#snapshot = snapshot;
    for (const listener of this.#listeners) {
      listener();
    }
  }
}

/** Calls `end` when `signal` is aborted. */
export function endWith(signal: AbortSignal, end: () => void): void {
  signal.addEventListener("abort", end, { once: true });
}
