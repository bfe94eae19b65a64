/** The entry for browsers as one script, which users may copy: the core is a file beside this one, loaded on first need. */

import { coreFromUrl } from "./core-from-url.js";
import { loadCore } from "./core-host.js";
import { type PreloadSource, moduleOf } from "./core-source.js";
import { pageHasher } from "./page-hasher.js";
import { BUNDLED } from "./parts/bundled.js";
import { BaseStore } from "./store.js";
import type { StoreOptions } from "./types.js";

export * from "./exports.js";

/** One bucket of a cluster. Cheap to make; keep one per bucket, since it learns which nodes are well. */
export class Store extends BaseStore {
  constructor(options: StoreOptions) {
    super(options, coreFromUrl, BUNDLED, pageHasher());
  }
}

/** Loads the wasm core now, and not on first need; from `source` where it is served elsewhere. */
export function preload(source?: PreloadSource): Promise<void> {
  return loadCore(source === undefined ? coreFromUrl : () => moduleOf(source), BUNDLED.engine);
}
