/** A session's uploads. They continue while the user changes views. An external store for React. */

import type { Store, Upload } from "holdfast";
import { codeOf, reworded } from "../ui/errors.js";

/** Enough to fill the package's batches, without opening every file of a large folder at once. */
const RUNNING_MAX = 32;
/** Progress events are coalesced for this long. */
const RENDER_MS = 100;

export interface Transfer {
  readonly id: number;
  readonly store: Store;
  readonly key: string;
  readonly file: File;
  /** `exists`: the key is taken, and the user has to choose. */
  state: "queued" | "running" | "paused" | "exists" | "failed" | "done";
  loaded: number;
  replaces?: boolean;
  error?: unknown;
  put?: Upload | undefined;
}

export class UploadQueue {
  readonly #transfers = new Set<Transfer>();
  readonly #queued = new Set<Transfer>();
  readonly #running = new Set<Transfer>();
  readonly #listeners = new Set<() => void>();
  #snapshot: readonly Transfer[] = [];
  #timer: number | undefined;
  #nextId = 0;
  #isHeld = false;

  readonly getSnapshot = () => this.#snapshot;

  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  };

  add(store: Store, key: string, file: File): void {
    const transfer: Transfer = { id: this.#nextId++, store, key, file, state: "queued", loaded: 0 };
    this.#transfers.add(transfer);
    this.#enter(transfer, "queued");
    this.#advance();
  }

  pause(transfers: readonly Transfer[]): void {
    for (const transfer of transfers.filter(({ state }) => state === "queued" || state === "running")) {
      transfer.put?.pause();
      this.#enter(transfer, "paused");
    }
    this.#advance();
  }

  /** Resumes paused transfers, retries failed ones, and lets those in a conflict replace the existing file. */
  proceed(transfers: readonly Transfer[], from: "paused" | "failed" | "exists"): void {
    for (const transfer of transfers.filter((each) => each.state === from && this.#transfers.has(each))) {
      transfer.replaces ||= from === "exists";
      transfer.put?.resume();
      this.#enter(transfer, transfer.put ? "running" : "queued");
    }
    this.#advance();
  }

  /** Cancels or dismisses transfers; by default all. */
  clear(transfers: Iterable<Transfer> = this.#transfers): void {
    for (const transfer of transfers) {
      transfer.put?.abort();
      this.#queued.delete(transfer);
      this.#transfers.delete(transfer);
    }
    this.#advance();
  }

  /** While the user has to sign in again, no transfer starts, and one that gives up waiting for its token is queued again. */
  hold(): void {
    this.#isHeld = true;
  }

  release(): void {
    this.#isHeld = false;
    this.#advance();
  }

  #enter(transfer: Transfer, state: Transfer["state"]): void {
    transfer.state = state;
    this.#queued[state === "queued" ? "add" : "delete"](transfer);
    this.#running[state === "running" ? "add" : "delete"](transfer);
  }

  #advance(): void {
    for (const transfer of this.#queued) {
      if (this.#isHeld || this.#running.size >= RUNNING_MAX) break;
      void this.#run(transfer);
    }
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#snapshot = [...this.#transfers];
      for (const listener of this.#listeners) listener();
    }, RENDER_MS);
  }

  async #run(transfer: Transfer): Promise<void> {
    this.#enter(transfer, "running");
    try {
      transfer.put = transfer.store.put(transfer.key, transfer.file, {
        ...(!transfer.replaces && { ifNoneMatch: "*" }),
        onProgress: ({ loaded }) => {
          transfer.loaded = loaded;
          this.#advance();
        },
      });
      await transfer.put;
      this.#enter(transfer, "done");
    } catch (error) {
      const isTaken = codeOf(error) === "condition-failed";
      transfer.error = isTaken ? reworded("You do not have permission to replace this file.", error) : error;
      transfer.loaded = 0;
      this.#enter(transfer, this.#stateAfter(transfer, error));
    }
    transfer.put = undefined;
    this.#advance();
  }

  #stateAfter(transfer: Transfer, error: unknown): Transfer["state"] {
    if (codeOf(error) === "condition-failed" && !transfer.replaces) return "exists";
    const lackedToken = this.#isHeld && codeOf(error) === "timeout" && this.#transfers.has(transfer);
    if (!lackedToken) return "failed";
    // The next put of a large file continues with the chunks that have arrived.
    return transfer.state === "paused" ? "paused" : "queued";
  }
}
