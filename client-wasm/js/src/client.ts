/** What all calls of one store share: the core, the channel, the topology and the queue. */

import { SharedBuffers } from "./buffers.js";
import { Channel } from "./channel.js";
import { type CoreHandle, type CoreSource, loadCore } from "./core-host.js";
import { Discovery } from "./discovery.js";
import { errorOf } from "./errors.js";
import { FlowQueue } from "./flow-queue.js";
import type { Hasher } from "./hasher.js";
import { type Limits, waitDeadline, within } from "./limits.js";
import { Tokens } from "./tokens.js";
import type { Transport } from "./transport.js";
import type { StoreOptions } from "./types.js";

/** One per store. */
export class Client {
  readonly handle: CoreHandle;
  readonly hasher: Hasher;
  readonly channel: Channel;
  readonly discovery: Discovery;
  readonly queue: FlowQueue;
  /** Undefined without the `token` option. */
  readonly tokens: Tokens | undefined;
  readonly uploadBuffers = new SharedBuffers();
  readonly #source: CoreSource;
  #isLoaded = false;

  constructor(source: CoreSource, handle: CoreHandle, hasher: Hasher, transport: Transport, { headers, token }: Partial<StoreOptions> = {}) {
    this.#source = source;
    this.handle = handle;
    this.hasher = hasher;
    this.channel = new Channel(handle, transport, headers, token !== undefined);
    this.tokens = token === undefined ? undefined : new Tokens(token);
    this.discovery = new Discovery(handle, this.channel);
    this.queue = new FlowQueue(handle);
  }

  /** Loads the core, if it comes in time. */
  async load(limits: Limits): Promise<void> {
    limits.signal?.throwIfAborted();
    if (!this.#isLoaded) {
      const message = "the wasm core was not loaded in time: nothing was sent";
      await within(waitDeadline(limits), limits.signal, loadCore(this.#source), () => errorOf({ code: "timeout", message }));
      this.#isLoaded = true;
    }
  }
}
