/** A person who has signed in at a provider, and the renewal of their ID token. An external store for React. */

import { Admin } from "holdfast/admin";
import { loadPart } from "../shell/on-demand.js";
import { codeOf } from "../ui/errors.js";
import { ENDPOINT, REDIRECT_URI } from "./address.js";
import type { Provider, Tokens } from "./oidc.js";
import { signInWithPopup } from "./popup.js";
import type { SignInIssuer } from "./sign-in-issuers.js";
import { savedPerson } from "./storage.js";

/** A token is renewed this long before its end, so that it does not expire on its way to a node. */
const MARGIN_MS_MAX = 30_000;
/** The margin of a short-lived token, as a share of its lifetime. */
const MARGIN_SHARE = 0.1;

/** The part of a sign-in that survives a reload. */
export interface SignedIn {
  readonly issuer: SignInIssuer;
  readonly tokens: Tokens;
}

/** The state in which requests wait for the person to sign in again. */
export interface Expired {
  /** Why the refresh token did not help, if there was one. */
  readonly refreshError: unknown;
  /** Lets the requests go on. */
  readonly resume: () => void;
}

export class Person {
  readonly issuer: SignInIssuer;
  readonly #provider: Provider;
  /** Whoever listens can ask for a new sign-in. Without a listener, requests must not wait for one. */
  readonly #listeners = new Set<() => void>();
  #tokens: Tokens;
  #renewal: Promise<void> | undefined;
  #expired: Expired | undefined;
  #popup: AbortController | undefined;
  #asksForAccount = false;
  #hasSignedOut = false;

  /** Loads the OIDC client now, because an upgrade may have removed its script by the time that the token expires. */
  static async open(signedIn: SignedIn): Promise<Person> {
    const { Provider } = await loadPart("oidc");
    return new Person(signedIn, new Provider(signedIn.issuer, REDIRECT_URI));
  }

  private constructor({ issuer, tokens }: SignedIn, provider: Provider) {
    this.issuer = issuer;
    this.#provider = provider;
    this.#tokens = tokens;
  }

  get name(): string {
    const { name, preferred_username, email, sub } = this.#tokens.claims;
    return [name, preferred_username, email].find((claim) => typeof claim === "string" && claim !== "") ?? sub;
  }

  readonly getSnapshot = (): Expired | undefined => this.#expired;

  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  };

  /** The token function of the session's `Admin` and of each `Store`. All of their requests share one renewal. */
  readonly token = async ({ refresh }: { readonly refresh: boolean }): Promise<string> => {
    if (!this.#hasSignedOut && (refresh || isDue(this.#tokens))) {
      this.#renewal ??= this.#renew().finally(() => {
        this.#renewal = undefined;
      });
    }
    await this.#renewal;
    return this.#tokens.idToken;
  };

  /** Must be called directly from a click. A further call replaces the popup, and makes this one resolve. */
  async signInAgain(): Promise<void> {
    this.#popup?.abort();
    this.#popup = new AbortController();
    const { signal } = this.#popup;
    const tokens = await signInWithPopup(this.#provider, { asksForAccount: this.#asksForAccount, signal }).catch((error: unknown) => {
      if (!signal.aborted) throw error;
    });
    if (!tokens || signal.aborted) return;
    // The waiting requests and uploads must not go on in another person's name.
    this.#asksForAccount = tokens.claims.sub !== this.#tokens.claims.sub;
    if (this.#asksForAccount) throw new Error(`That is another account. Sign in as ${this.name}, or sign out first.`);
    this.#keep(tokens);
    this.#expired?.resume();
  }

  signOut(): void {
    this.#hasSignedOut = true;
    this.#popup?.abort();
  }

  async #renew(): Promise<void> {
    // A node may have refused an earlier token, such as that of a long-running watch.
    if (!isDue(this.#tokens) && !(await isRefused(this.#tokens.idToken))) return;
    let refreshError: unknown;
    const refreshed = await this.#provider.refresh(this.#tokens).catch((error: unknown) => {
      refreshError = error;
    });
    if (refreshed) {
      this.#keep(refreshed);
    } else if (this.#listeners.size > 0) {
      await new Promise<void>((resume) => this.#announce({ refreshError, resume }));
      this.#announce(undefined);
    }
  }

  #keep(tokens: Tokens): void {
    if (this.#hasSignedOut) return;
    this.#tokens = tokens;
    savedPerson.write(JSON.stringify({ issuer: this.issuer, tokens } satisfies SignedIn));
  }

  #announce(expired: Expired | undefined): void {
    this.#expired = expired;
    for (const listener of this.#listeners) listener();
  }
}

/** Counts the token's lifetime from its arrival, so that a wrong clock in the browser does not matter. */
function isDue({ claims, receivedUnixMs }: Tokens): boolean {
  const lifetimeMs = 1_000 * (claims.exp - claims.iat);
  const marginMs = Math.min(MARGIN_MS_MAX, MARGIN_SHARE * lifetimeMs);
  return Date.now() >= receivedUnixMs + lifetimeMs - marginMs;
}

async function isRefused(token: string): Promise<boolean> {
  try {
    await new Admin({ endpoints: ENDPOINT, token }).status();
    return false;
  } catch (error) {
    return codeOf(error) === "unauthenticated";
  }
}
