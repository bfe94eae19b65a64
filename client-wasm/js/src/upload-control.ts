/** What an application can do with a put under way. */

import { onAbort } from "./abort.js";
import { endedBy } from "./ended-by.js";
import type { Upload } from "./types.js";

/** Pauses and ends a put. */
export class UploadControl {
  readonly #end = new AbortController();
  /** Ends the put: this object's word, or the caller's signal. */
  readonly signal = this.#end.signal;
  #paused: { readonly over: Promise<void>; readonly end: () => void } | undefined;

  /** Whether nothing may be sent now. */
  get isPaused(): boolean {
    return this.#paused !== undefined;
  }

  /** Waits while it is paused. */
  async ready(): Promise<void> {
    while (this.#paused !== undefined && !this.signal.aborted) {
      await this.#paused.over;
    }
    this.signal.throwIfAborted();
  }

  /** What `put` does, with what applications call. `given` is the caller's signal; `closed`, the store's. */
  of<T>(given: AbortSignal | undefined, closed: AbortSignal, put: () => Promise<T>): Upload<T> {
    const resume = (): void => {
      this.#paused?.end();
      this.#paused = undefined;
    };
    // Whoever waits has to hear of the end.
    this.signal.addEventListener("abort", resume, { once: true });
    // Not an abort: the put's next step fails, and knows whether it may have happened.
    const unlisten = onAbort(closed, resume);
    return Object.assign(endedBy(this.#end, [given], put).finally(unlisten), {
      pause: () => {
        if (closed.aborted) {
          return;
        }
        let end = (): void => undefined;
        this.#paused ??= { over: new Promise((resolve) => (end = resolve)), end: () => end() };
      },
      resume,
      abort: (reason?: unknown) => this.#end.abort(reason),
    });
  }
}
