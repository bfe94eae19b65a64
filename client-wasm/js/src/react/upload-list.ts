/** One user's uploads, published in batches. They go on without a subscriber. */

import { SharedSource } from "./source.js";
import type { Change, Transfer } from "./transfer.js";
import type { UploadItem } from "./types.js";

/** However many uploads run, their progress causes ten renders a second. */
const PROGRESS_INTERVAL_MS = 100;

export const NO_UPLOADS: readonly UploadItem[] = Object.freeze([]);

export class UploadList extends SharedSource<readonly UploadItem[]> {
  readonly #transfers = new Set<Transfer>();
  readonly #endListeners = new Set<(key: string) => void>();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isQueued = false;

  constructor() {
    super(NO_UPLOADS);
  }

  add(transfer: Transfer): void {
    this.#transfers.add(transfer);
    transfer.onChange = (change) => this.#onChange(change, transfer.item.key);
    this.#publishNow();
  }

  /** Removes those that have ended. */
  clear(): void {
    for (const transfer of this.#transfers) {
      if (!transfer.isActive) {
        transfer.abandon();
        this.#transfers.delete(transfer);
      }
    }
    this.#publishNow();
  }

  /** The user has left. */
  abandon(): void {
    for (const transfer of this.#transfers) {
      transfer.abandon();
    }
  }

  /** Calls `listener` whenever a try has ended, until the returned function is called. */
  onEnded(listener: (key: string) => void): () => void {
    this.#endListeners.add(listener);
    return () => this.#endListeners.delete(listener);
  }

  protected start(): void {}

  #onChange(change: Change, key: string): void {
    if (change === "command") {
      this.#publishNow();
    } else {
      this.#timer ??= setTimeout(() => this.#publishNow(), PROGRESS_INTERVAL_MS);
    }
    for (const listener of change === "end" ? this.#endListeners : []) {
      listener(key);
    }
  }

  /** Once for a loop over many files. */
  #publishNow(): void {
    if (this.#isQueued) {
      return;
    }
    this.#isQueued = true;
    queueMicrotask(() => {
      clearTimeout(this.#timer);
      this.#timer = undefined;
      this.#isQueued = false;
      this.publish(Object.freeze(Array.from(this.#transfers, ({ item }) => item)));
    });
  }
}
