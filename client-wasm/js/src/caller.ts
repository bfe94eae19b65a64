/** Ties all requests of one call to the user who made it, and to the store that it was made on. */

import { errorOf } from "./errors.js";
import { type Credential, Tokens } from "./tokens.js";
import { ANONYMOUS, changeOfUser } from "./user.js";

/** One per call of the public API, and one per watch stream. */
export class Caller {
  /** Aborted by `store.close()`. Its reason is a StoreError, which fails the call like a node's refusal. */
  readonly closed: AbortSignal | undefined;
  /** Resolves once {@link user} is known. Never rejects. */
  readonly identified: Promise<void>;
  readonly #tokens: Tokens | undefined;
  #user = ANONYMOUS;
  #latest: Credential | undefined;

  /** Asks for the token at once, unless `first` gives it: the user may change before the first request leaves the queue. */
  constructor(tokens: Tokens | undefined, closed: AbortSignal | undefined, first?: Credential) {
    this.closed = closed;
    this.#tokens = tokens;
    this.#latest = first;
    // If the token function fails now, the call belongs to the last user that it gave.
    this.#user = first?.user ?? tokens?.latestUser ?? ANONYMOUS;
    this.identified = first !== undefined || tokens === undefined ? Promise.resolve() : tokens.current().then((credential) => {
      this.#user = credential.user;
      this.#latest = credential;
    }, () => undefined);
  }

  /** See `userOf`. Changes only from anonymous to a user. */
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

  #own(credential: Credential): Credential {
    const fault = changeOfUser(this.#user, credential.user);
    if (fault !== undefined) {
      throw errorOf(fault);
    }
    this.#user = credential.user;
    this.#latest = credential;
    return credential;
  }
}
