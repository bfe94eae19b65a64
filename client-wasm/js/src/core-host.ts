/**
 * Keeps the wasm core: loads it once, on first need, and replaces an instance that trapped.
 *
 * The core throws a string (a fault in JSON) for everything that it expects. Anything else is a trap, after which its
 * memory cannot be trusted: then every operation under way in it has lost its mind, and says so.
 */

import { errorOf, type Fault, InternalError } from "./errors.js";
import type * as generated from "./generated/core.js";
import type { PartSource } from "./parts/loader.js";
import { check } from "./words.js";

export type Core = generated.Core;
export type Method = generated.Method;
/** Importing the original would put the bindings into the entry. The type checks each number. */
export const Method: { readonly [Name in keyof typeof generated.Method]: (typeof generated.Method)[Name] } = {
  Put: 0, Get: 1, Head: 2, Delete: 3, List: 4, Outcome: 5, PutMany: 6, GetMany: 7, Status: 8,
};

type Bindings = Pick<typeof generated, "__wbg_reset_state" | "Core" | "initSync">;

/** Where the core's module comes from. */
export type CoreSource = () => Promise<WebAssembly.Module>;

let loading: Promise<void> | undefined;
/** Set together with `compiled`. */
let bindings: Bindings;
let compiled: WebAssembly.Module | undefined;
let memory: WebAssembly.Memory | undefined;
/** Rises with every trap: what was made under an older number is gone. */
let generation = 0;

/** False in React Native, and in a browser that has it turned off, as Safari's Lockdown Mode does. */
export function hasWebAssembly(): boolean {
  return typeof WebAssembly !== "undefined";
}

/** Throws `invalid` in a runtime that can never load the core. */
export function requireWebAssembly(): void {
  check(hasWebAssembly(), "this runtime has no WebAssembly: use tus or plain HTTP (docs/native-apps.md)");
}

/** Loads the core and the part with its bindings, once. A failure is not remembered. */
export async function loadCore(source: CoreSource, part: PartSource<Bindings>): Promise<void> {
  requireWebAssembly();
  // A failure waits for both, or the next attempt would join a request of this one.
  loading ??= Promise.allSettled([source(), part.load?.()]).then(([wasm, script]) => {
    if (wasm.status === "rejected") throw wasm.reason;
    if (script.status === "rejected") throw script.reason;
    const module = wasm.value;
    bindings = part.module as Bindings;
    memory = bindings.initSync({ module }).memory;
    compiled = module;
  }).catch((cause: unknown) => {
    loading = undefined;
    const hint = "Are core_bg.wasm and all of the package's scripts served? Does the page's Content-Security-Policy allow "
      + "'wasm-unsafe-eval'? Does vite dev (Vite 7 and older) have optimizeDeps.exclude: [\"holdfast\"]? Otherwise "
      + "import from \"holdfast/inline\", or call preload() with the module.";
    throw new InternalError({ code: "internal", message: "the wasm core could not be loaded" }, { cause, hint });
  });
  return loading;
}

export function isCoreLoaded(): boolean {
  return compiled !== undefined;
}

/** The module that was loaded, for another thread. */
export function loadedModule(): WebAssembly.Module {
  if (compiled === undefined) {
    throw new Error("the core is used before it is loaded");
  }
  return compiled;
}

/** One client's core. */
export class CoreHandle {
  readonly endpoints: readonly string[];
  readonly endpointsOnly: boolean;
  #core: Core | undefined;
  #generation = -1;

  constructor(endpoints: readonly string[], endpointsOnly = false) {
    this.endpoints = endpoints;
    this.endpointsOnly = endpointsOnly;
  }

  /** The generation of what `use` works with. */
  get generation(): number {
    return generation;
  }

  /** Calls the core. Throws the typed error of a fault; {@link InternalError} after a trap. Never call it within itself. */
  use<T>(action: (core: Core) => T): T {
    try {
      if (this.#core === undefined || this.#generation !== generation) {
        this.#generation = generation;
        this.#core = new bindings.Core([...this.endpoints]);
        if (this.endpointsOnly) {
          this.#core.useEndpointsOnly();
        }
      }
      return action(this.#core);
    } catch (error) {
      throw typeof error === "string" ? errorOf(parse<Fault>(error)) : this.#onTrap(error);
    }
  }

  /** Copies bytes to the start of the core's scratch; how many, since the scratch may be shorter. */
  fill(core: Core, bytes: Uint8Array): number {
    const length = Math.min(bytes.byteLength, core.scratchBytes());
    if (memory === undefined) {
      throw new Error("the core is used before it is loaded");
    }
    // Made anew each time: growing the memory detaches every view of it.
    new Uint8Array(memory.buffer, core.scratchAt(), length).set(bytes.subarray(0, length));
    return length;
  }

  #onTrap(cause: unknown): InternalError {
    if (this.#generation === generation) {
      generation += 1;
      bindings.__wbg_reset_state();
      memory = currentMemory();
    }
    const message = "the wasm core failed and was restarted: please report this";
    return new InternalError({ code: "internal", message }, { cause });
  }
}

/** Once initialised, `initSync` does nothing but answer with what the instance exports. */
function currentMemory(): WebAssembly.Memory {
  return bindings.initSync({ module: new Uint8Array() }).memory;
}

/** What the core wrote. It is ours, so its shape is what its sources say. */
export function parse<T>(json: string): T {
  return JSON.parse(json) as T;
}
