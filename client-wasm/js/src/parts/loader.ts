/** Gives calls the code that a page need not download for its first listing. The entry decides where it comes from. */

import type { Client } from "../client.js";
import { errorOf, type StoreError } from "../errors.js";
import { backoffMs, type Limits, now, rest, signalsOf, throwIfEnded, waitDeadline, within } from "../limits.js";

/** After failures the pause doubles from the first value to the second. */
const RETRY_MS = [200, 5_000] as const;
const HINT = "Is the browser online? Does the server still have this page's scripts, or has a deployment replaced them?";

interface Modules {
  readonly calls: typeof import("./calls.js");
  readonly engine: typeof import("./engine.js");
  readonly large: typeof import("./large.js");
  readonly urls: typeof import("./urls.js");
  readonly versions: typeof import("./versions.js");
  readonly watch: typeof import("./watch.js");
}

/** Shared by all stores. It has a `module`, or a `load` that sets it. */
export interface PartSource<Module> {
  module?: Module;
  load?(): Promise<Module>;
}

export type PartSources = { readonly [Name in keyof Modules]: PartSource<Modules[Name]> };

/** One per store. */
export class PartLoader {
  readonly #client: Client;
  readonly #sources: PartSources;

  constructor(client: Client, sources: PartSources) {
    this.#client = client;
    this.#sources = sources;
  }

  loaded<Name extends keyof Modules>(name: Name): Modules[Name] | undefined {
    return this.#sources[name].module;
  }

  /** Runs `action` at once if the part is loaded, so that calls keep their order of steps. */
  use<Name extends keyof Modules, T>(name: Name, limits: Limits, action: (part: Modules[Name]) => Promise<T>): Promise<T> {
    const part = this.loaded(name);
    return part === undefined ? this.load(name, limits).then(action) : action(part);
  }

  /** Retries within the call's limits. Time that the browser is offline counts only towards a caller's own timeout. */
  async load<Name extends keyof Modules>(name: Name, limits: Limits, onFailure?: (error: StoreError) => void): Promise<Modules[Name]> {
    const source: PartSource<Modules[Name]> = this.#sources[name];
    const message = `the package's "${name}" script could not be loaded: nothing was sent`;
    const late = (): Error => errorOf({ code: "timeout", message }, { hint: HINT });
    for (let failures = 0, deadline = waitDeadline(limits); source.module === undefined; failures += 1) {
      throwIfEnded(limits);
      if (name === "large" || name === "versions") {
        // These have no first reads, so the core downloads meanwhile. The call itself reports its failure.
        this.#client.load(limits).catch(() => undefined);
      }
      const attempt = Promise.resolve(source.load?.()).then(() => undefined, (cause: unknown) => errorOf({ code: "network", message }, { hint: HINT, cause }));
      const error = await within(waitDeadline(limits), signalsOf(limits), attempt, late);
      if (error !== undefined) {
        onFailure?.(error);
        const offline = this.#client.monitor.ready(limits);
        const pauseMs = backoffMs(failures, ...RETRY_MS);
        if (offline !== undefined) {
          await offline;
          deadline = waitDeadline(limits);
        } else if (now() + pauseMs >= deadline) {
          throw error;
        }
        await rest(pauseMs, limits);
      }
    }
    return source.module;
  }
}
