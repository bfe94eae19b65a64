/** The entry for browsers and their bundlers. It is index.ts, but downloads its parts when they are first used. */

import { coreFromUrl } from "./core-from-url.js";
import { loadCore } from "./core-host.js";
import { type PreloadSource, moduleOf } from "./core-source.js";
import { pageHasher } from "./page-hasher.js";
import { ON_DEMAND } from "./parts/on-demand.js";
import { BaseStore } from "./store.js";
import type { StoreOptions } from "./types.js";

export * from "./exports.js";

/** One bucket of a cluster. Cheap to make; keep one per bucket, since it learns which nodes are well. */
export class Store extends BaseStore {
  constructor(options: StoreOptions) {
    super(options, coreFromUrl, ON_DEMAND, pageHasher());
  }
}

/** Loads the wasm core now, and not on first need; from `source` where it is served elsewhere. */
export function preload(source?: PreloadSource): Promise<void> {
  return loadCore(source === undefined ? coreFromUrl : () => moduleOf(source), ON_DEMAND.engine);
}
