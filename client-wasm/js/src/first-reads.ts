/**
 * Lets a browser read before it has downloaded the wasm core: one attempt, at the first endpoint. The core repeats a read that
 * fails or is late, so it alone decides on retries and errors. Reads have no effects, so the two may race.
 */

import type { Client } from "./client.js";
import { isCoreLoaded } from "./core-host.js";
import { endedBy } from "./ended-by.js";
import { type Limits, limitsOf, now, signalsOf, sleep, throwIfEnded, waitDeadline, within } from "./limits.js";
import type { Operation } from "./operation.js";
import { DRY_RUN } from "./run.js";
import { isBrowser } from "./runtime.js";

/** They bypass flow control. A browser has as many HTTP/1.1 connections. */
const RUNNING_MAX = 6;
/** The attempt's head start, which is at most this share of a caller's timeout. */
const [HEAD_START_MS, HEAD_START_SHARE] = [1_000, 1 / 4];
/** After the first answer, the link stays free this long for the requests that depend on it. */
const PRELOAD_DELAY_MS = 500;
/** Anything else is left for the core to refuse. */
const [ENDPOINT, BUCKET] = [/^https?:\/\/[!-~]{1,500}$/, /^(?![.-])[a-z\d.-]{0,62}[a-z\d]$/];

/** One per store, shared with its views. */
export class FirstReads {
  readonly #client: Client;
  readonly #bucket: string;
  #running = 0;
  #preloading: Promise<unknown> | undefined;

  constructor(client: Client, bucket: string) {
    this.#client = client;
    this.#bucket = bucket;
  }

  /** Whether a read should do without the core now. A server has the core at hand. */
  get areDue(): boolean {
    const { endpoints } = this.#client.handle;
    return !isCoreLoaded() && isBrowser() && BUCKET.test(this.#bucket) && endpoints.length > 0 && endpoints.every((url) => ENDPOINT.test(url));
  }

  /** Carries out any operation of `client`, which may be a view's. */
  run<T>(client: Client, operation: Operation<T>, limits: Limits, inCore: (limits: Limits) => Promise<T>): Promise<T> {
    const { firstRequest } = operation;
    if (firstRequest === undefined || !this.areDue || this.#running === RUNNING_MAX || client.monitor.holds()) {
      return inCore(limits);
    }
    const end = new AbortController();
    const racing = { ...limits, signal: end.signal };
    this.#running += 1;
    return endedBy(end, [limits.signal], () => {
      const first = within(waitDeadline(limits), signalsOf(racing), this.#attempt(client, operation, firstRequest, racing), Error);
      return within(now() + Math.min(HEAD_START_MS, (limits.timeoutMs ?? Infinity) * HEAD_START_SHARE), [], first, Error).catch(() => {
        // A core that cannot be loaded says nothing about the read.
        const second = inCore(racing).catch((error: unknown) => (isCoreLoaded() ? Promise.reject(error) : first.catch(() => Promise.reject(error))));
        return Promise.race([second, first.catch(() => second)]);
      });
    }).finally(() => {
      this.#running -= 1;
      end.abort();
    });
  }

  /** Loads the core and the topology in the background, for writes and failover. The call that needs them reports a failure. */
  preloadSoon(): void {
    const client = this.#client;
    this.#preloading ??= sleep(PRELOAD_DELAY_MS, client.closed)
      .then(() => client.load(limitsOf(undefined, { signal: client.closed })))
      .then(() => client.discovery.refreshSoon(), () => undefined);
  }

  async #attempt<T>(client: Client, { path, read }: Operation<T>, request: () => Uint8Array, limits: Limits & { signal: AbortSignal }): Promise<T> {
    const [url = ""] = client.handle.endpoints;
    const credential = await limits.caller?.credential();
    throwIfEnded(limits);
    const reply = await client.channel.send({ url, path, parts: [request()], signal: limits.signal, timeoutMs: waitDeadline(limits) - now() }, credential?.token);
    this.preloadSoon();
    return "fault" in reply ? Promise.reject(reply.fault) : read(reply.message, { ...DRY_RUN, url }, reply.requestId);
  }
}
