/** Follows who uses a store, and replaces the hooks' data when that changes or the store is closed. */

import type { BaseStore } from "../store.js";
import type { Credential, Tokens } from "../tokens.js";
import { ANONYMOUS, UNNAMED } from "../user.js";
import { UserData } from "./user-data.js";

/** Renders ask for the token at most this often, so a token function that causes a render cannot spin. */
const RECHECK_INTERVAL_MS = 250;

const sessions = new WeakMap<object, Session>();

/** The one session of a store. Calls no token function, so it is safe during a render. */
export function sessionOf(store: BaseStore): Session {
  if (typeof store?.identity !== "function") {
    throw new TypeError("holdfast/react: the first argument of a hook must be a Store of the same version of holdfast");
  }
  const identity = store.identity();
  const session = sessions.get(identity) ?? new Session(identity.tokens, identity.closed);
  sessions.set(identity, session);
  return session;
}

export class Session {
  /** That of the last user whom the token function gave. */
  data = new UserData();
  /** For components that mount while the token function fails: the last user may have left. */
  unidentified = new UserData();
  /** Counts the tokens obtained, so that a component can tell whether there was one since it mounted. */
  identifications = 0;
  /** Called when {@link data} or {@link unidentified} was replaced. */
  readonly listeners = new Set<() => void>();
  /** Undefined if the token is fixed. */
  readonly #tokens: Tokens | undefined;
  readonly #listener: (credential: Credential) => void;
  /** Undefined before the first token. */
  #user: string | undefined;
  #hasFailed = false;
  /** Set while the token function is asked whether the user has really signed out. */
  #signOut: Promise<void> | undefined;
  #recheck: "ready" | "resting" | "due" = "ready";

  constructor(tokens: Tokens | undefined, closed: AbortSignal) {
    this.#tokens = tokens;
    this.#listener = (credential) => tokens && this.#onCredential(tokens, credential);
    closed.addEventListener("abort", () => this.#replace(new UserData()), { once: true });
  }

  get hasFixedUser(): boolean {
    return this.#tokens === undefined;
  }

  /** Asks the token function, once for all callers of one tick. False if it fails. */
  async identify(): Promise<boolean> {
    try {
      await this.#followed()?.next();
    } catch {
      this.#hasFailed = true;
      return false;
    }
    await this.#signOut;
    return true;
  }

  /** The data of the user to whom a call of the store belongs if it is made now: the last one, if the token function fails. */
  async ofCallMadeNow(): Promise<UserData> {
    const credential = await this.#followed()?.current().catch(() => undefined);
    const hasLeft = credential !== undefined && credential.user !== ANONYMOUS && holderOf(credential) !== this.#user;
    return hasLeft ? new UserData() : this.data;
  }

  /** The application has rendered, perhaps because another user has signed in. */
  onRender(): void {
    if (this.hasFixedUser) {
      return;
    }
    if (this.#recheck !== "ready") {
      this.#recheck = "due";
      return;
    }
    this.#recheck = "resting";
    void this.identify();
    // The other hooks of this commit are covered too.
    queueMicrotask(() => {
      this.#recheck = "resting";
    });
    setTimeout(() => {
      const isDue = this.#recheck === "due";
      this.#recheck = "ready";
      if (isDue) {
        this.onRender();
      }
    }, RECHECK_INTERVAL_MS);
  }

  /** Only effects and events get here, so a render on a server does not follow the users of other requests. */
  #followed(): Tokens | undefined {
    this.#tokens?.listeners.add(this.#listener);
    return this.#tokens;
  }

  #onCredential(tokens: Tokens, credential: Credential): void {
    if (credential.user !== ANONYMOUS || this.#user === undefined || this.#user === ANONYMOUS) {
      this.#adopt(credential);
      return;
    }
    // A token function may return nothing for an expired token, until it is told to refresh.
    this.#signOut ??= Promise.resolve().then(() => tokens.refresh(credential)).catch(() => credential).then((refreshed) => {
      this.#signOut = undefined;
      this.#adopt(refreshed);
    });
  }

  #adopt(credential: Credential): void {
    const [before, now] = [this.#user, holderOf(credential)];
    this.#user = now;
    this.identifications += 1;
    if (before !== undefined && before !== now) {
      // Anonymous puts go on as the user who signs in.
      this.#replace(new UserData(before === ANONYMOUS ? this.data.uploads : undefined));
    } else if (this.#hasFailed) {
      this.#replace(this.data);
    }
  }

  #replace(data: UserData): void {
    if (data.uploads !== this.data.uploads) {
      this.data.uploads.abandon();
    }
    this.data = data;
    this.unidentified = new UserData();
    this.#hasFailed = false;
    for (const listener of [...this.listeners]) {
      listener();
    }
  }
}

/** Tokens that name no user may be anybody's, so each counts as another user. */
function holderOf({ user, token }: Credential): string | undefined {
  return user === UNNAMED ? token : user;
}
