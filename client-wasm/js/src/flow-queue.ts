/** The core's flow control as promises: a request waits here until the core admits its ticket. */

import type { Caller } from "./caller.js";
import type { ConnectionMonitor } from "./connection.js";
import type { CoreHandle } from "./core-host.js";
import { errorOf } from "./errors.js";
import { type Limits, now, signalsOf, throwIfEnded, within } from "./limits.js";
import { isBrowser } from "./runtime.js";
import { UNNAMED } from "./user.js";

/** The load that a request puts on the link. */
export interface Load {
  readonly download: boolean;
  /** The request body's size, or a download's expected size; 0 if unknown. */
  readonly bytes: number;
}

/** Permission to send one request. */
export interface Ticket {
  /** The core's number for it; 0 once it is released or the core has restarted. */
  readonly id: number;
  /** `bytes`: the payload moved, if a node answered. Only the first call counts. */
  release(bytes?: number): void;
}

const FAILED = -1;
/** Smaller requests have their own lane, as in `holdfast_core::client::flow`. */
const SMALL_BODY_BYTES = 4 << 10;

/** One per store. */
export class FlowQueue {
  readonly #handle: CoreHandle;
  readonly #monitor: ConnectionMonitor;
  readonly #waiting = new Map<number, { admit(): void; fail(error: Error): void }>();
  /** By lane and user: unreleased tickets, oldest first. No set is empty. */
  readonly #shares = new Map<string, Set<Ticket>>();
  /** The core generation that issued the waiting tickets. */
  #generation = -1;

  constructor(handle: CoreHandle, monitor: ConnectionMonitor) {
    this.#monitor = monitor;
    this.#handle = handle;
  }

  /** Waits for a ticket, which the caller must release. Only a deadline ends the wait: the core judges stalls. */
  async enter(load: Load, limits: Limits): Promise<Ticket> {
    throwIfEnded(limits);
    const ticket = this.#enqueue(load, limits.caller);
    const admitted = new Promise<void>((admit, fail) => this.#waiting.set(ticket.id, { admit, fail }));
    this.poll();
    try {
      if (this.#waiting.has(ticket.id)) {
        const message = "the timeout passed while the call was queued behind others";
        const late = (): Error => (this.#monitor.isOffline ? this.#monitor.offlineError(message) : errorOf({ code: "timeout", message }));
        await within(limits.deadline, signalsOf(limits), admitted, late);
      }
      return ticket;
    } catch (error) {
      ticket.release();
      throw error;
    }
  }

  /** Starts the requests that the core admits now. */
  poll(): void {
    this.#dropStale();
    if (this.#waiting.size > 0) {
      for (const id of this.#handle.use((core) => core.admitted(now()))) {
        this.#admit(id);
      }
    }
  }

  #admit(id = 0): void {
    this.#waiting.get(id)?.admit();
    this.#waiting.delete(id);
  }

  #enqueue({ download, bytes }: Load, caller: Caller | undefined): Ticket {
    this.#dropStale();
    const [handle, generation] = [this.#handle, this.#generation];
    const id = handle.use((core) => core.enqueue(download, bytes, now()));
    let isReleased = false;
    const isValid = (): boolean => !isReleased && handle.generation === generation;
    let leaveShare: (() => void) | undefined;
    const ticket: Ticket = {
      get id() {
        return isValid() ? id : 0;
      },
      release: (moved = FAILED) => {
        if (isValid()) {
          isReleased = true;
          this.#waiting.delete(id);
          handle.use((core) => core.release(id, moved, now()));
        }
        this.poll();
        leaveShare?.();
      },
    };
    void caller?.identified.then(() => {
      if (isValid() && !isBrowser()) {
        const lane = download ? "down" : bytes < SMALL_BODY_BYTES ? "small" : "up";
        leaveShare = this.#joinShare(`${lane} ${caller.user === UNNAMED ? caller.latest?.token : caller.user}`, ticket);
      }
    });
    return ticket;
  }

  /**
   * A request keeps its ticket while it waits for its file, its token or a node's per-user limit, so one user can block a lane.
   * Each user's two oldest requests therefore start at once, as the core would let them alone. Returns the function to leave.
   */
  #joinShare(name: string, ticket: Ticket): () => void {
    const share = this.#shares.get(name) ?? new Set();
    const admitOldest = (): void => {
      const [first, second] = share;
      this.#admit(first?.id);
      this.#admit(second?.id);
    };
    this.#shares.set(name, share.add(ticket));
    admitOldest();
    return () => {
      if (share.delete(ticket) && share.size === 0) {
        this.#shares.delete(name);
      }
      admitOldest();
    };
  }

  /** A core that was restarted after a trap has forgotten its queue. */
  #dropStale(): void {
    if (this.#generation !== this.#handle.generation) {
      this.#generation = this.#handle.generation;
      for (const { fail } of this.#waiting.values()) {
        fail(errorOf({ code: "internal", message: "the wasm core was restarted while the call was queued" }));
      }
      this.#waiting.clear();
    }
  }
}
