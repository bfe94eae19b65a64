/** The entry for Next.js's edge runtime, which imports compiled wasm, and refuses code that could compile any. */

import core from "./core_bg.wasm?module";
import { loadCore } from "./core-host.js";
import { BUNDLED } from "./parts/bundled.js";
import { BaseStore } from "./store.js";
import type { StoreOptions } from "./types.js";

export * from "./exports.js";

/** One bucket of a cluster. Cheap to make; keep one per bucket, since it learns which nodes are well. */
export class Store extends BaseStore {
  constructor(options: StoreOptions) {
    super(options, ownCore, BUNDLED);
  }
}

/** Loads the wasm core now, and not on first need. It is part of the bundle, so it needs no source. */
export function preload(): Promise<void> {
  return loadCore(ownCore, BUNDLED.engine);
}

/** Next.js compiles the module outside its sandbox, so wasm-bindgen's `instanceof` would take it for bytes. */
async function ownCore(): Promise<WebAssembly.Module> {
  return core instanceof WebAssembly.Module ? core : Object.setPrototypeOf(core, WebAssembly.Module.prototype);
}
