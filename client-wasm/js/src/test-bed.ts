/** For tests only: a stand-in cluster, and stores whose requests a test can watch and intercept. */

import type { TestContext } from "node:test";

import { Store, type StoreOptions } from "./inline.js";
import { PeerDouble, type Seen } from "./peer-double.js";
import { sleep } from "./virtual-clock.js";

export { fetchError } from "./peer-double.js";

/** A request on its way from a store. */
export interface Intercepted {
  readonly url: string;
  /** The last part of the path, such as `PutMany`. */
  readonly method: string;
  readonly bytes: number;
  readonly body: Blob;
  readonly headers: Headers;
  readonly signal: AbortSignal | undefined;
  forward(url?: string): Promise<Response>;
}

/** Stops with its test. */
export class TestBed {
  readonly cluster: PeerDouble;
  /** Every request except those for the topology. */
  readonly requests: Intercepted[] = [];
  intercept = (request: Intercepted): Promise<Response> | Response => request.forward();

  private constructor(cluster: PeerDouble) {
    this.cluster = cluster;
  }

  static async start(context: TestContext, nodes = 3): Promise<TestBed> {
    const cluster = await PeerDouble.start(nodes);
    context.after(() => cluster.stop());
    return new TestBed(cluster);
  }

  /** Stores that are given this same function may share streams. */
  readonly fetch: typeof fetch = async (input, init) => {
    const url = String(input);
    const request: Intercepted = {
      url,
      method: url.slice(url.lastIndexOf("/") + 1),
      bytes: init?.body instanceof Blob ? init.body.size : 0,
      body: init?.body instanceof Blob ? init.body : new Blob([]),
      headers: new Headers(init?.headers),
      signal: init?.signal ?? undefined,
      forward: (to = url) => fetch(to, init),
    };
    if (request.method !== "Topology") {
      this.requests.push(request);
    }
    return this.intercept(request);
  };

  /** A store that has sent nothing yet. */
  store(options: Partial<StoreOptions> = {}): Store {
    return new Store({ bucket: "b", endpoints: this.cluster.urls, fetch: (input, init) => this.fetch(input, init), ...options });
  }

  /** A store that knows the topology, and has stored "old" under the key "k". */
  async warmStore(options: Partial<StoreOptions> = {}): Promise<Store> {
    const store = this.store(options);
    await store.put("k", "old");
    this.requests.length = 0;
    for (const node of this.cluster.nodes) {
      node.seen.splice(0);
    }
    return store;
  }

  /** The requests that reached a node. */
  get seen(): Seen[] {
    return this.cluster.nodes.flatMap((node) => node.seen);
  }

  /** Holds back requests of these methods until the returned function is called. */
  hold(...methods: string[]): () => void {
    let release = (): void => undefined;
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    this.intercept = ({ method, forward }) => (methods.includes(method) ? released.then(() => forward()) : forward());
    return release;
  }
}

/** Polls until the condition holds; the virtual clock bounds it. */
export async function until(condition: () => boolean): Promise<void> {
  while (!condition()) {
    await sleep(5);
  }
}

/** Calls `make` with 0 to `count` - 1. */
export function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => make(index));
}
