/** Obtains bearer tokens from the Store's `token` option. Caching them is the application's job. */

import type { TokenSource } from "./access-types.js";
import { errorOf } from "./errors.js";
import { now, STALL_MS, within } from "./limits.js";

/** Nodes accept at most 8,192 bytes. */
const TOKEN = /^[!-~]{1,8192}$/;
/** After the function has hung, calls fail at once for this long, so that queued ones do not each wait again. */
const HUNG_MS = 500;

/** The result of asking for a token. */
export interface Credential {
  /** Undefined: anonymous. */
  readonly token: string | undefined;
  /** The number of refreshes begun when it was asked for. */
  readonly epoch: number;
}

/** One per store. Concurrent requests share one call of the function. */
export class Tokens {
  readonly #source: TokenSource;
  #epoch = 0;
  #latest: { readonly result: Promise<Credential>; sharedUntil: number } | undefined;
  #refreshed: Promise<Credential> | undefined;

  constructor(source: TokenSource) {
    this.#source = source;
  }

  /** The credential for a request that starts now. */
  current(): Promise<Credential> {
    return this.#latest !== undefined && now() < this.#latest.sharedUntil ? this.#latest.result : this.#ask(false);
  }

  /** A replacement for a refused credential. Requests that were in flight together cause one refresh. */
  refresh(refused: Credential): Promise<Credential> {
    if (this.#refreshed === undefined || refused.epoch === this.#epoch) {
      this.#epoch += 1;
      this.#refreshed = this.#ask(true);
    }
    return this.#refreshed;
  }

  #ask(refresh: boolean): Promise<Credential> {
    let sharedUntil = 0;
    const result = within(now() + STALL_MS, undefined, this.#obtain(refresh, this.#epoch), () => {
      sharedUntil = now() + HUNG_MS;
      return tokenTimeout();
    }).finally(() => {
      latest.sharedUntil = sharedUntil;
    });
    const latest = { result, sharedUntil: Infinity };
    this.#latest = latest;
    return result;
  }

  async #obtain(refresh: boolean, epoch: number): Promise<Credential> {
    const source = this.#source;
    let token: unknown;
    try {
      token = (typeof source === "function" ? await source({ refresh }) : source) ?? undefined;
    } catch (cause) {
      // The cause may quote a credential, so it stays out of the message.
      throw errorOf({ code: "unauthenticated", message: "the Store's token function threw: see the cause" }, { cause });
    }
    if (token === undefined || (typeof token === "string" && TOKEN.test(token))) {
      return { token, epoch };
    }
    const message = 'the token must be a string of 1 to 8,192 visible ASCII characters, without "Bearer " or a line break';
    throw errorOf({ code: "unauthenticated", message });
  }
}

/** The error of a call whose token came too late. */
export function tokenTimeout(): Error {
  return errorOf({ code: "timeout", message: "the Store's token function did not return in time" });
}
