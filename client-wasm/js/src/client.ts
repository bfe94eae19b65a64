/** What all calls of one store share: the core, the channel, the topology and the queue. */

import { link, onAbort, synced } from "./abort.js";
import { SharedBuffers } from "./buffers.js";
import { Caller } from "./caller.js";
import { Channel } from "./channel.js";
import { ConnectionMonitor, OFFLINE } from "./connection.js";
import type { Connection } from "./connection-types.js";
import { type CoreHandle, type CoreSource, loadCore, requireWebAssembly } from "./core-host.js";
import { Discovery } from "./discovery.js";
import { errorOf } from "./errors.js";
import { FirstReads } from "./first-reads.js";
import type { FlowQueue } from "./flow-queue.js";
import type { Hasher } from "./hasher.js";
import { type Limits, signalsOf, throwIfEnded, waitDeadline, within } from "./limits.js";
import type { PartSource } from "./parts/loader.js";
import { isBrowser } from "./runtime.js";
import { type Credential, Tokens } from "./tokens.js";
import type { Transport } from "./transport.js";
import type { StoreOptions } from "./types.js";

type Engine = typeof import("./parts/engine.js");

/** How a view of `withToken` or `through` derives from its store. */
export interface View {
  readonly parent: Client;
  /** See {@link Client.grant}. */
  readonly grant: string;
  /** The parent's, if the view has the same user. */
  readonly tokens?: Tokens | undefined;
}

/** One per store, and one per view, which takes from its parent everything that belongs to no user. */
export class Client {
  readonly handle: CoreHandle;
  readonly hasher: Hasher;
  readonly monitor: ConnectionMonitor;
  readonly connection: Connection;
  readonly channel: Channel;
  readonly discovery: Discovery;
  readonly firstReads: FirstReads;
  /** Undefined without the `token` option. */
  readonly tokens: Tokens | undefined;
  /** Calls may have different users' credentials, so they share no token, batch or stream. */
  readonly isolatesCalls: boolean;
  readonly parent: Client | undefined;
  /** Precedes the token in each request, to name a grant. Empty: none. */
  readonly grant: string;
  readonly uploadBuffers: SharedBuffers;
  readonly #closing = new AbortController();
  readonly #delaying = new Set<Promise<unknown>>();
  readonly #source: CoreSource;
  readonly #engine: PartSource<Engine>;
  #queue: FlowQueue | undefined;
  #isLoaded = false;

  constructor(
    source: CoreSource, engine: PartSource<Engine>, handle: CoreHandle, hasher: Hasher, transport: Transport, options: Partial<StoreOptions> = {}, view?: View,
  ) {
    const parent = view?.parent;
    this.grant = view?.grant ?? "";
    const { headers, token, singleUser } = options;
    this.isolatesCalls = (typeof token === "function" || typeof headers === "function") && (singleUser ?? isBrowser()) !== true;
    this.parent = parent;
    if (parent !== undefined) {
      link(this.#closing, parent.closed);
      // Keeps the link for the React hooks, which listen to the signal directly.
      onAbort(isBrowser() ? this.closed : undefined, () => undefined);
    }
    this.uploadBuffers = parent?.uploadBuffers ?? new SharedBuffers();
    this.#source = source;
    this.#engine = engine;
    this.handle = handle;
    this.hasher = hasher;
    this.monitor = parent?.monitor ?? new ConnectionMonitor(transport, {
      urls: () => [...handle.endpoints, ...(handle.endpointsOnly ? [] : this.discovery.advertised)],
      probe: (url, signal) => this.discovery.probe(url, signal),
    }, this.closed);
    this.connection = this.monitor.connection;
    this.channel = new Channel(handle, this.monitor, headers, token !== undefined, parent !== undefined, this.grant);
    this.tokens = token === undefined ? undefined : view?.tokens ?? new Tokens(token, this.closed);
    this.discovery = parent?.discovery ?? new Discovery(handle, this.channel, this.closed, this.monitor, this.isolatesCalls);
    this.firstReads = parent?.firstReads ?? new FirstReads(this, options.bucket ?? "");
  }

  /** Only after {@link load}. */
  get engine(): Engine {
    return this.#engine.module as Engine;
  }

  /** Only after {@link load}. */
  get queue(): FlowQueue {
    this.#queue ??= this.parent?.queue ?? new this.engine.FlowQueue(this.handle, this.monitor);
    return this.#queue;
  }

  /** Aborted by {@link close}, also the parent's, with the error for the calls. */
  get closed(): AbortSignal {
    return synced(this.#closing.signal);
  }

  /** For a call that the current user makes now, or the holder of `first`. */
  newCaller(first?: Credential): Caller {
    return new Caller(this.isolatesCalls ? this.tokens?.fork() : this.tokens, this.closed, first, this.isolatesCalls);
  }

  /** Loads the core, if it comes in time. */
  async load(limits: Limits): Promise<void> {
    throwIfEnded(limits);
    while (!this.#isLoaded) {
      // Outside the `try`, which would wait for the network.
      requireWebAssembly();
      const message = "the wasm core was not loaded in time: nothing was sent";
      try {
        await within(waitDeadline(limits), signalsOf(limits), loadCore(this.#source, this.#engine), () => errorOf({ code: "timeout", message }));
        this.#isLoaded = true;
      } catch (error) {
        await (this.monitor.ready(limits) ?? Promise.reject(error));
      }
    }
  }

  /** Makes {@link close} wait for work that cleans up. */
  delayClose<T>(work: Promise<T>): Promise<T> {
    const settled: Promise<unknown> = work.catch(() => undefined).then(() => this.#delaying.delete(settled));
    this.#delaying.add(settled);
    return this.parent?.delayClose(work) ?? work;
  }

  /** Fails all calls at once, and resolves when they have cleaned up. */
  async close(): Promise<void> {
    this.#closing.abort(errorOf({ code: "closed", message: `the store is closed${this.monitor.isOffline ? ` (${OFFLINE})` : ""}` }));
    while (this.#delaying.size > 0) {
      await Promise.all(this.#delaying);
    }
  }
}
