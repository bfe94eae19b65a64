/** The package's entry for browsers and their bundlers: the core is a file beside this one, loaded on first need. */

import { coreFromUrl } from "./core-from-url.js";
import { loadCore } from "./core-host.js";
import { type PreloadSource, moduleOf } from "./core-source.js";
import { Hasher } from "./hasher.js";
import { BaseStore } from "./store.js";
import type { StoreOptions } from "./types.js";

export * from "./exports.js";

/** Bundlers know this one literal expression, and take the script along. */
const createWorker = (): Worker => new Worker(new URL("./hash-worker.js", import.meta.url), { type: "module" });
let hasher: Hasher | undefined;

/** One bucket of a cluster. Cheap to make; keep one per bucket, since it learns which nodes are well. */
export class Store extends BaseStore {
  constructor(options: StoreOptions) {
    // What runs in a worker itself keeps no page waiting.
    hasher ??= new Hasher(typeof document === "object" ? createWorker : undefined);
    super(options, coreFromUrl, hasher);
  }
}

/** Loads the wasm core now, and not on first need; from `source` where it is served elsewhere. */
export function preload(source?: PreloadSource): Promise<void> {
  return loadCore(source === undefined ? coreFromUrl : () => moduleOf(source));
}
