/** Obtains bearer tokens from the Store's `token` option. Caching them is the application's job. */

import type { TokenSource } from "./access-types.js";
import { errorOf } from "./errors.js";
import { now, STALL_MS, within } from "./limits.js";
import { ANONYMOUS, userOf } from "./user.js";

/** What a header can carry. Nodes judge the length. */
const TOKEN = /^[!-~]+$/;
/** After the function has hung, calls fail at once for this long, so that queued ones do not each wait again. */
const HUNG_MS = 500;

/** The result of asking for a token. */
export interface Credential {
  /** Undefined: anonymous. */
  readonly token: string | undefined;
  /** See {@link userOf}. */
  readonly user: string;
  /** The number of refreshes begun when it was asked for. */
  readonly epoch: number;
  /** When the function returned it, by the clock of {@link now}. */
  readonly obtainedAt: number;
}

/** One per store or, on a server, per call. Concurrent requests share one call of an async function. */
export class Tokens {
  /** Told of every credential, before its caller is. */
  readonly listeners: Set<(credential: Credential) => void>;
  readonly #source: TokenSource;
  readonly #closed: AbortSignal | undefined;
  #epoch = 0;
  #latest: { readonly result: Promise<Credential>; sharedUntil: number } | undefined;
  #refreshed: Promise<Credential> | undefined;
  #next: Promise<Credential> | undefined;
  /** Spares parsing the same token for every request. */
  #parsed: Pick<Credential, "token" | "user"> = { token: undefined, user: ANONYMOUS };

  /** Once `closed` is aborted, the function is neither called nor waited for. */
  constructor(source: TokenSource, closed?: AbortSignal, listeners: Tokens["listeners"] = new Set()) {
    this.listeners = listeners;
    this.#source = source;
    this.#closed = closed;
  }

  /** Has the same function and listeners, but shares no token or refresh. */
  fork(): Tokens {
    return new Tokens(this.#source, this.#closed, this.listeners);
  }

  /** The user of the last token that was obtained. */
  get latestUser(): string {
    return this.#parsed.user;
  }

  /** The credential for a request that starts now. */
  current(): Promise<Credential> {
    return this.#latest !== undefined && now() < this.#latest.sharedUntil ? this.#latest.result : this.#ask(false);
  }

  /** Like {@link current}, but from a call of the function that begins later: one under way may give the previous user's. */
  next(): Promise<Credential> {
    this.#next ??= Promise.resolve().then(() => this.#latest?.result).catch(() => undefined).then(() => {
      this.#next = undefined;
      return this.#ask(false);
    });
    return this.#next;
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
    if (this.#closed?.aborted === true) {
      return Promise.reject(this.#closed.reason);
    }
    const given = this.#call(refresh);
    const obtained = this.#obtain(given, this.#epoch);
    // An immediate result is not shared, because the user can change within one tick.
    if (typeof given !== "object" || given === null) {
      this.#latest = undefined;
      return obtained;
    }
    let sharedUntil = 0;
    const result = within(now() + STALL_MS, [this.#closed], obtained, () => {
      sharedUntil = now() + HUNG_MS;
      return tokenTimeout();
    }).finally(() => {
      latest.sharedUntil = sharedUntil;
    });
    const latest = { result, sharedUntil: Infinity };
    this.#latest = latest;
    return result;
  }

  #call(refresh: boolean): unknown {
    const source = this.#source;
    try {
      return typeof source === "function" ? source({ refresh }) : source;
    } catch (cause) {
      return Promise.reject(cause);
    }
  }

  async #obtain(given: unknown, epoch: number): Promise<Credential> {
    let token: unknown;
    try {
      token = (await given) ?? undefined;
    } catch (cause) {
      // The cause may quote a credential, so it stays out of the message.
      throw errorOf({ code: "unauthenticated", message: "the Store's token function threw: see the cause" }, { cause });
    }
    if (token !== this.#parsed.token) {
      if (token !== undefined && (typeof token !== "string" || !TOKEN.test(token))) {
        const message = 'the token must be a string of visible ASCII characters, without "Bearer " or a line break';
        throw errorOf({ code: "unauthenticated", message });
      }
      this.#parsed = { token, user: userOf(token) };
    }
    const credential = { ...this.#parsed, epoch, obtainedAt: now() };
    for (const listener of this.listeners) {
      listener(credential);
    }
    return credential;
  }
}

/** The error of a call whose token came too late. */
export function tokenTimeout(): Error {
  return errorOf({ code: "timeout", message: "the Store's token function did not return in time" });
}
