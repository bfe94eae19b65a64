/** What the steps of one ZIP or rename share: the store, the signal, and the user who began it. */

import type { ErrorCode, Fault, StoreError } from "../errors.js";
import type { BaseStore } from "../store.js";
import type { CallOptions } from "../types.js";
import { ANONYMOUS, changeOfUser } from "../user.js";

export class Job {
  readonly store: BaseStore;
  readonly #signal: AbortSignal | undefined;
  readonly #owner: Promise<string>;

  /** `known` names the options beside `signal`. Others are refused: a misspelt `dryRun` would move files. */
  constructor(name: string, store: BaseStore, options: { readonly signal?: AbortSignal | undefined; readonly onProgress?: unknown }, known: readonly string[]) {
    if (typeof store?.identity !== "function") {
      throw new TypeError(`${name}: the first argument must be a Store of the same version of holdfast`);
    }
    this.store = store;
    this.check(typeof options === "object" && options !== null, "the options must be an object");
    for (const option of Object.keys(options)) {
      this.check(option === "signal" || known.includes(option), `${name} has no option "${option}", only ${known.join(", ")} and signal`);
    }
    this.check(options.onProgress === undefined || typeof options.onProgress === "function", "onProgress must be a function");
    this.#signal = options.signal;
    this.#owner = this.#user();
    // The first step reports it.
    this.#owner.catch(() => undefined);
  }

  /** The options of the next call. Rejects after an abort, or if another user has signed in. */
  async step({ ignoresAbort = false } = {}): Promise<CallOptions> {
    const signal = ignoresAbort ? undefined : this.#signal;
    const [owner, user] = await Promise.all([this.#owner, this.#user()]);
    signal?.throwIfAborted();
    // No token may mean an expired one, which the call itself refreshes.
    const fault = user === ANONYMOUS ? undefined : changeOfUser(owner, user);
    if (fault !== undefined) {
      throw this.error(fault);
    }
    return signal ? { signal } : {};
  }

  check(holds: boolean, message: string): void {
    if (!holds) {
      throw this.error({ code: "invalid", message });
    }
  }

  /** Made by the store's bundle, so that `instanceof` works in the application. */
  error(fault: Fault, key?: string): StoreError {
    return this.store.identity().errorOf(fault, { key });
  }

  async #user(): Promise<string> {
    return (await this.store.identity().tokens?.fork().current())?.user ?? ANONYMOUS;
  }
}

export function isFolder(path: unknown): boolean {
  return typeof path === "string" && path.endsWith("/");
}

/** The result of `call`, or undefined if it fails with one of `codes`. */
export function tolerating<T>(codes: readonly ErrorCode[], call: Promise<T>): Promise<T | undefined> {
  return call.catch((error: StoreError) => (codes.includes(error?.code) ? undefined : Promise.reject(error)));
}
