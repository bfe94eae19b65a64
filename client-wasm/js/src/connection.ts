/**
 * Tells whether any node can be reached, and holds requests back while none can: then only its own probes go out.
 * `navigator.onLine` is a reason to probe, not a verdict. It is false while a node on this machine works, and true on a
 * dead network.
 */

import { onAbort } from "./abort.js";
import type { Connection, ConnectionState } from "./connection-types.js";
import { errorOf, type StoreError } from "./errors.js";
import { CONNECTIONS_HINT, isOutage, UNREACHABLE_HINT } from "./failure.js";
import { hasFewConnections } from "./http-version.js";
import { backoffMs, type Limits, now, signalsOf, within } from "./limits.js";
import { isBrowserOffline, isOffline, NoReplyError, type Transport, type TransportReply, type TransportRequest } from "./transport.js";

/** How errors name the state. */
export const OFFLINE = "offline: no node can be reached";
/** Failures must last this long before nodes are probed. Also the shortest pause between probes. */
const TICK_MS = 1_000;
/** The longest pause between probes, and the same while the browser will report the network's return. */
const [PAUSE_MS_MAX, BROWSER_PAUSE_MS_MAX] = [5_000, 30_000];
/** The core's `attempt_silence_ms_max`: a link that is good enough for a call must pass a probe. */
const PROBE_MS = 10_000;
/** A request that is aborted after this much silence has failed. Below the timeout of a topology request. */
const SILENCE_MS = 2_500;

/** The nodes that a monitor probes. */
export interface ProbedNodes {
  urls(): readonly string[];
  /** Sends a request without effects through the monitor. */
  probe(url: string, signal: AbortSignal): Promise<unknown>;
}

/** One per store; all its requests pass through. Retrying calls drive it, so it needs a timer only for subscribers. */
export class ConnectionMonitor implements Transport {
  /** Has no private fields, so it works through a Proxy. */
  readonly connection: Connection;
  readonly #transport: Transport;
  readonly #nodes: ProbedNodes;
  readonly #closed: AbortSignal;
  readonly #listeners = new Set<(state: ConnectionState) => void>();
  /** Calls that wait for the browser to come online. */
  readonly #waiting = new Set<() => void>();
  #timer: ReturnType<typeof setInterval> | undefined;
  #published: ConnectionState = "online";
  /** The last probes have all failed, and no response has come since. */
  #isDown = false;
  /** A node responds although the browser is offline. */
  #isLocal = false;
  #wasBrowserOffline = false;
  /** Since the last response a request has failed with an error, rather than by silence. */
  #hasFailed = false;
  /** Counts responses, their pieces, and upload progress. */
  #signsOfLife = 0;
  /** Rounds of probes since the last response. */
  #rounds = 0;
  #probeAt = Infinity;
  #probedAt = -Infinity;
  #waitedAt = -Infinity;

  constructor(transport: Transport, nodes: ProbedNodes, closed: AbortSignal) {
    this.#transport = transport;
    this.#nodes = nodes;
    this.#closed = closed;
    // For a node on this machine the browser's word is not enough.
    const isDown = (): boolean => this.#isDown || (this.isWaiting && nodes.urls().every(isOffline));
    this.connection = {
      get state() {
        return isDown() ? "offline" : "online";
      },
      subscribe: (listener) => this.#subscribe(listener),
    };
  }

  /** The browser is offline, and no node has proved it wrong. Only the caller's own limits end a wait for that. */
  get isWaiting(): boolean {
    return isBrowserOffline() && !this.#isLocal;
  }

  get isOffline(): boolean {
    return this.connection.state === "offline";
  }

  /** Defined if unanswered requests may be waiting for a connection. */
  get silenceHint(): string | undefined {
    return !this.#hasFailed && !this.isWaiting && this.#nodes.urls().some(hasFewConnections) ? CONNECTIONS_HINT : undefined;
  }

  /** What to check when no node responds. */
  get hint(): string {
    return `${this.silenceHint ?? ""} ${UNREACHABLE_HINT}`.trim();
  }

  /** For work that ends because the store is offline. */
  offlineError(what: string): StoreError {
    return errorOf({ code: "network", message: `${what} (${OFFLINE})` }, { hint: this.hint });
  }

  /** Whether requests must be held back now. Probes if that is due, and tells subscribers of a change. */
  readonly holds = (): boolean => {
    if (this.#wasBrowserOffline !== isBrowserOffline()) {
      this.#wasBrowserOffline = !this.#wasBrowserOffline;
      [this.#isLocal, this.#rounds, this.#probeAt] = [false, 0, 0];
    }
    if (this.isWaiting) {
      this.#waitedAt = now();
    } else {
      for (const resume of this.#waiting) {
        resume();
      }
    }
    if (now() >= this.#probeAt && !this.#closed.aborted) {
      void this.#probe();
    }
    const { state } = this.connection;
    if (state !== this.#published) {
      this.#published = state;
      for (const listener of this.#listeners) {
        // In a microtask an exception affects neither calls nor other listeners.
        queueMicrotask(() => this.#listeners.has(listener) && listener(state));
      }
    }
    return this.#isDown || this.isWaiting;
  };

  /** Call before new work, which should not wait out a long pause between probes. Returns a promise only if it must wait. */
  ready(limits: Limits): Promise<void> | undefined {
    if (this.#isDown) {
      this.#probeAt = Math.min(this.#probeAt, this.#probedAt + TICK_MS);
    }
    this.holds();
    if (!this.isWaiting) {
      return undefined;
    }
    // Subscribing keeps the probes going.
    const unsubscribe = this.#subscribe(() => undefined);
    let resume = (): void => undefined;
    const resumed = new Promise<void>((resolve) => {
      resume = resolve;
    });
    this.#waiting.add(resume);
    const late = (): Error => this.offlineError("the timeout passed");
    return within(limits.deadline, signalsOf(limits), resumed, late).finally(() => {
      this.#waiting.delete(resume);
      unsubscribe();
    });
  }

  /** Whether a step is to be repeated, because it stalled while the browser was offline. */
  excuses(error: unknown, { stallMs }: Limits): boolean {
    this.holds();
    return isOutage(error) && now() - this.#waitedAt < stallMs;
  }

  async send(request: TransportRequest): Promise<TransportReply> {
    const [began, signs, wasBrowserOffline, { onReply, onUpload }] = [now(), this.#signsOfLife, isBrowserOffline(), request];
    const onResponse = (): void => {
      // What was under way when the network went proves nothing.
      if (wasBrowserOffline || !isBrowserOffline()) {
        this.#wasBrowserOffline = this.#isLocal = isBrowserOffline();
        [this.#isDown, this.#hasFailed, this.#rounds, this.#probeAt] = [false, false, 0, Infinity];
        this.#signsOfLife += 1;
        this.holds();
      }
    };
    try {
      const reply = await this.#transport.send({
        ...request,
        onReply(piece) {
          onResponse();
          onReply?.(piece);
        },
        ...(onUpload && {
          onUpload: (bytes) => {
            this.#signsOfLife += 1;
            onUpload(bytes);
          },
        }),
      });
      onResponse();
      return reply;
    } catch (error) {
      this.#hasFailed ||= error instanceof NoReplyError;
      if (this.#probeAt === Infinity && (error instanceof NoReplyError || (signs === this.#signsOfLife && now() - began > SILENCE_MS))) {
        this.#probeAt = now() + TICK_MS;
      }
      throw error;
    }
  }

  /** Never rejects. */
  async #probe(): Promise<void> {
    const [signs, end] = [this.#signsOfLife, new AbortController()];
    this.#probedAt = now();
    this.#probeAt = now() + backoffMs(this.#rounds++, 2 * TICK_MS, this.isWaiting ? BROWSER_PAUSE_MS_MAX : PAUSE_MS_MAX);
    const probes = [...new Set(this.#nodes.urls())].map((url) => this.#nodes.probe(url, end.signal));
    await within(now() + PROBE_MS, [this.#closed], Promise.any(probes), Error).catch(() => undefined);
    end.abort();
    if (signs === this.#signsOfLife && !this.#closed.aborted) {
      [this.#isDown, this.#isLocal] = [true, false];
      this.holds();
    }
  }

  #subscribe(given: (state: ConnectionState) => void): () => void {
    const listener = (state: ConnectionState): void => given(state);
    const unsubscribe = (): void => {
      this.#listeners.delete(listener);
      this.#follow();
    };
    this.holds();
    this.#listeners.add(listener);
    this.#follow();
    const unlisten = onAbort(this.#closed, unsubscribe);
    return () => {
      unlisten();
      unsubscribe();
    };
  }

  /** Follows the browser while there are listeners. Chromium's workers get no events, so the timer reads the flag too. */
  #follow(): void {
    const isFollowed = this.#listeners.size > 0;
    for (const event of ["online", "offline"]) {
      globalThis[isFollowed ? "addEventListener" : "removeEventListener"]?.(event, this.holds);
    }
    if (isFollowed) {
      this.#timer ??= setInterval(this.holds, TICK_MS);
      // A subscriber does not keep Node.js running.
      Object(this.#timer).unref?.();
    } else {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
  }
}
