/** Ties all requests of one call to the user who made it, and to the store that it was made on. */

import { synced } from "./abort.js";
import { errorOf } from "./errors.js";
import { type Credential, Tokens } from "./tokens.js";
import { ANONYMOUS, changeOfUser } from "./user.js";

let isolatedCalls = 0;

/** One per call of the public API, and one per watch stream. */
export class Caller {
  /** Resolves once {@link user} is known. Never rejects. */
  readonly identified: Promise<void>;
  readonly #tokens: Tokens | undefined;
  readonly #closed: AbortSignal | undefined;
  /** A unique number if other users' calls may run beside it; otherwise 0. */
  readonly #isolation: number;
  /** Why the first call of the token function failed. */
  #failure: unknown;
  #user = ANONYMOUS;
  #latest: Credential | undefined;

  /** Asks for the token at once, unless `first` gives it: the user may change before the first request leaves the queue. */
  constructor(tokens: Tokens | undefined, closed: AbortSignal | undefined, first?: Credential, isIsolated = false) {
    this.#closed = closed;
    this.#isolation = isIsolated ? ++isolatedCalls : 0;
    this.#tokens = tokens;
    this.#latest = first;
    // If the token function fails now, the call belongs to the last user that it gave.
    this.#user = first?.user ?? tokens?.latestUser ?? ANONYMOUS;
    this.identified = first !== undefined || tokens === undefined ? Promise.resolve() : tokens.current().then((credential) => {
      this.#user = credential.user;
      this.#latest = credential;
    }, (error: unknown) => {
      this.#failure = error;
    });
  }

  /** Aborted by `store.close()`. Its reason is a StoreError, which fails the call like a node's refusal. */
  get closed(): AbortSignal | undefined {
    return this.#closed && synced(this.#closed);
  }

  /** Equal for calls that may share a request. The user is not enough, because a token's claims are not verified here. */
  get batchGroup(): string | number {
    return this.#isolation || `${this.#user} ${this.#latest?.token ?? ""}`;
  }

  /** See `userOf`. Changes only from anonymous to a user, and never for an isolated call. */
  get user(): string {
    return this.#user;
  }

  /** The last credential that it was given. */
  get latest(): Credential | undefined {
    return this.#latest;
  }

  /** For a request that leaves now; undefined without the `token` option. Rejects if the user has changed. */
  async credential(): Promise<Credential | undefined> {
    await this.identified;
    if (this.#staysAnonymous) {
      return this.#failure === undefined ? this.#latest : Promise.reject(this.#failure);
    }
    const current = await this.#tokens?.current();
    // A token function may return nothing for an expired token, until it is told to refresh.
    return current?.user === ANONYMOUS && this.#user !== ANONYMOUS ? this.refresh(current) : current && this.#own(current);
  }

  /** A replacement for a refused credential. Rejects if the user has changed. */
  async refresh(refused: Credential): Promise<Credential> {
    return this.#own(await this.#tokens?.refresh(refused) ?? refused);
  }

  /** For cleaning up after the call: it keeps the last token, and outlives the user's sign-in and the store. */
  detached(): Caller {
    const token = this.#latest?.token;
    return new Caller(token === undefined ? undefined : new Tokens(token), undefined);
  }

  /** On a server, a token that appears later may be another request's. */
  get #staysAnonymous(): boolean {
    return this.#isolation > 0 && this.#user === ANONYMOUS;
  }

  #own(credential: Credential): Credential {
    if (this.#staysAnonymous && credential.user !== ANONYMOUS) {
      throw errorOf({ code: "unauthenticated", message: "the call began without a token: only a Store with singleUser: true adopts a later one" });
    }
    const fault = changeOfUser(this.#user, credential.user);
    if (fault !== undefined) {
      throw errorOf(fault);
    }
    this.#user = credential.user;
    this.#latest = credential;
    return credential;
  }
}
