/** Fetches the topology whenever the core asks for it, and lets calls wait for the first one. */

import { type Channel, type Reply, requestIdOfRejection } from "./channel.js";
import type { ConnectionMonitor } from "./connection.js";
import { type CoreHandle, isCoreLoaded, parse } from "./core-host.js";
import { endedBy } from "./ended-by.js";
import { errorOf, type Fault, type StoreError } from "./errors.js";
import { asOutage } from "./failure.js";
import { type Limits, now, signalsOf, waitDeadline, within } from "./limits.js";
import { Message } from "./protobuf.js";
import { Refusal } from "./refusal.js";

/** A topology request that takes longer has failed. Equal to the core's `refresh_timeout_ms`. */
export const REFRESH_TIMEOUT_MS = 3_000;
/** Until the first topology, the interval between requests doubles from the first value to the second. */
const ASK_INTERVAL_MS = [50, 500] as const;

/** An endpoint's permanent refusal of a topology request. */
interface Refused {
  readonly url: string;
  readonly refusal: Refusal;
}

/** One per store. */
export class Discovery {
  readonly #handle: CoreHandle;
  readonly #channel: Channel;
  readonly #closed: AbortSignal;
  readonly #monitor: ConnectionMonitor;
  readonly #isolatesCalls: boolean;
  readonly #waiting = new Set<(refused?: Refused) => void>();
  /** Endpoints that failed while calls were waiting, each with its permanent refusal, if it gave one. */
  readonly #failed = new Map<string, Refused | undefined>();
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** Why the last node that answered gave no topology. */
  #fault: Fault | undefined;
  /** Why the last request failed. */
  #problem: unknown;
  /** The latest TopologyResponse. */
  #topology: Uint8Array = new Uint8Array();

  constructor(handle: CoreHandle, channel: Channel, closed: AbortSignal, monitor: ConnectionMonitor, isolatesCalls: boolean) {
    this.#isolatesCalls = isolatesCalls;
    this.#monitor = monitor;
    this.#closed = closed;
    this.#handle = handle;
    this.#channel = channel;
  }

  /** Whether a topology has arrived. */
  get isReady(): boolean {
    return isCoreLoaded() && this.#handle.use((core) => core.knowsTopology());
  }

  /** The nodes' addresses in the latest topology. */
  get advertised(): string[] {
    return new Message(this.#topology).repeated(5).map((node) => new Message(node).text(2).replace(/\/+$/, "")).filter(Boolean);
  }

  /** Asks one address for the topology, without telling the core. */
  probe(url: string, signal: AbortSignal): Promise<Reply> {
    return this.#channel.send({ url, path: "holdfast.v1.Cluster/Topology", parts: [], timeoutMs: REFRESH_TIMEOUT_MS, signal });
  }

  /** Starts a topology request or a probe in the background if one is due, and returns whether it did. */
  refreshSoon(): boolean {
    if (this.#closed.aborted || this.#monitor.holds() || !isCoreLoaded()) {
      return false;
    }
    try {
      const due = parse<{ node: number; url: string } | null>(
        this.#handle.use((core) => core.refreshDue(now(), Math.random() * 2 ** 53)),
      );
      if (due !== null) {
        void this.#ask(due.node, due.url);
      }
      return due !== null;
    } catch {
      // The call itself reports a broken core or bad endpoints.
      return false;
    }
  }

  /**
   * Waits for the browser to be online, and for the first topology. Mutations do so before sending, so an unreachable cluster
   * leaves no doubt about them.
   */
  async ready(limits: Limits): Promise<void> {
    await this.#monitor.ready(limits);
    if (this.isReady) {
      return;
    }
    let waiter = (_?: Refused): void => undefined;
    const arrived = new Promise<Refused | undefined>((resolve) => {
      waiter = resolve;
    });
    const deadline = waitDeadline(limits);
    const inTime = <T>(work: Promise<T>): Promise<T> => within(deadline, signalsOf(limits), work, () => this.#unreachable());
    if (this.#waiting.add(waiter).size === 1) {
      this.#failed.clear();
      this.#poll(ASK_INTERVAL_MS[0]);
    }
    try {
      const shared = await inTime(arrived);
      // The refused request may have carried another user's headers.
      const own = shared && this.#isolatesCalls ? await inTime(this.#ownRefusal(shared.url)) : shared;
      if (own !== undefined) {
        throw own.refusal.toError(own.url, 0);
      }
      if (shared !== undefined) {
        // A timer keeps the async context that started it, and with it the refused user's headers.
        clearTimeout(this.#timer);
        this.#poll(ASK_INTERVAL_MS[0]);
      }
    } catch (error) {
      if (!this.#monitor.excuses(error, limits)) {
        throw error;
      }
    } finally {
      this.#waiting.delete(waiter);
      if (this.#waiting.size === 0) {
        clearTimeout(this.#timer);
      }
    }
    return this.ready(limits);
  }

  #ownRefusal(url: string): Promise<Refused | undefined> {
    return this.probe(url, AbortSignal.timeout(REFRESH_TIMEOUT_MS)).then(() => undefined, (error: unknown) => refusedBy(url, error));
  }

  #poll(intervalMs: number): void {
    const [min, max] = ASK_INTERVAL_MS;
    this.#timer = this.refreshSoon()
      ? setTimeout(() => this.#poll(Math.min(2 * intervalMs, max)), intervalMs)
      : setTimeout(() => this.#poll(intervalMs), min);
  }

  #unreachable(): StoreError {
    if (this.#fault !== undefined) {
      return errorOf({ ...this.#fault, message: `${this.#fault.message}: nothing was changed` });
    }
    const why = this.#problem instanceof Error ? ` (${this.#problem.message})` : "";
    const state = this.#monitor.isOffline ? "offline: " : "";
    const message = `${state}no node could be reached at ${this.#handle.endpoints.join(", ")}${why}: nothing was changed`;
    const requestId = requestIdOfRejection(this.#problem);
    return asOutage(errorOf({ code: "network", message, requestId }, { hint: this.#monitor.hint, cause: this.#problem }));
  }

  /** Never rejects. */
  async #ask(node: number, url: string): Promise<void> {
    let message = new Uint8Array();
    const end = new AbortController();
    try {
      const reply = await endedBy(end, [AbortSignal.timeout(REFRESH_TIMEOUT_MS), this.#closed], () => this.probe(url, end.signal));
      this.#fault = "fault" in reply ? reply.fault : undefined;
      this.#failed.delete(url);
      message = "message" in reply ? reply.message : message;
    } catch (error) {
      this.#problem = error;
      this.#failed.set(url, refusedBy(url, error));
    }
    try {
      this.#handle.use((core) => core.onRefresh(node, this.#handle.fill(core, message), now(), Date.now()));
      this.#topology = message.byteLength > 0 ? message : this.#topology;
      this.#wake();
    } catch {
      // The core has noted that this answer is of no use.
    }
  }

  /** Ends the wait if there is a topology, or if one endpoint refuses and no other works. */
  #wake(): void {
    const { isReady } = this;
    const allFailed = this.#failed.size >= new Set(this.#handle.endpoints).size;
    const refused = [...this.#failed.values()].find(Boolean);
    for (const wake of this.#waiting) {
      if (isReady) {
        wake();
      } else if (allFailed && refused !== undefined) {
        wake(refused);
      }
    }
  }
}

function refusedBy(url: string, error: unknown): Refused | undefined {
  return error instanceof Refusal && error.code !== "overloaded" ? { url, refusal: error } : undefined;
}
