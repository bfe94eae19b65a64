/**
 * The console as a public OpenID Connect client: the code flow with PKCE, and refresh tokens. It stores nothing and opens no window.
 * This file is a script of its own, so import only its types, and load it with `loadPart`.
 */

import { ErrorResponse, type IdTokenClaims, InMemoryWebStorage, OidcClient, WebStorageStateStore } from "oidc-client-ts";
import type { SignInIssuer } from "./sign-in-issuers.js";

/** Well below the 30 s for which a `Store` waits for its token function. */
const REQUEST_TIMEOUT_S = 10;
const PUBLIC_CLIENT = "Register the console there as a public client (a single-page app) without a client secret";

/** A sign-in that waits for the provider's response. It can be stored as JSON. */
export interface Attempt {
  readonly issuer: SignInIssuer;
  /** The provider's page. */
  readonly url: string;
  /** The `state` parameter that the response must have. */
  readonly state: string;
  /** The library's own record, with the PKCE verifier and the nonce. */
  readonly record: { readonly key: string; readonly value: string };
}

/** The result of a sign-in or a refresh. It can be stored as JSON. */
export interface Tokens {
  readonly idToken: string;
  readonly refreshToken: string | undefined;
  readonly claims: IdTokenClaims;
  /** By the browser's clock, which may differ from the provider's. */
  readonly receivedUnixMs: number;
}

export interface AttemptOptions {
  /** Appended to `state`, for the page that receives the response. */
  readonly stateSuffix?: string;
  /** Makes the provider ask who is signing in, although it has a session. */
  readonly asksForAccount: boolean;
}

export class Provider {
  readonly #issuer: SignInIssuer;
  readonly #redirectUri: string;
  readonly #client: OidcClient;

  constructor(issuer: SignInIssuer, redirectUri: string) {
    this.#issuer = issuer;
    this.#redirectUri = redirectUri;
    this.#client = new OidcClient({
      authority: issuer.url,
      client_id: issuer.clientId,
      redirect_uri: redirectUri,
      scope: issuer.scopes,
      requestTimeoutInSeconds: REQUEST_TIMEOUT_S,
      filterProtocolClaims: false,
      stateStore: new WebStorageStateStore({ store: new InMemoryWebStorage() }),
    });
  }

  async begin({ stateSuffix, asksForAccount }: AttemptOptions): Promise<Attempt> {
    // OpenID Connect lets a provider ignore `offline_access` unless the request also asks for consent.
    const asksForConsent = this.#issuer.scopes.split(" ").includes("offline_access");
    const prompt = [asksForAccount && "login", asksForConsent && "consent"].filter(Boolean).join(" ");
    const request = await this.#client
      .createSigninRequest({ nonce: crypto.randomUUID(), ...(prompt && { prompt }), ...(stateSuffix && { url_state: stateSuffix }) })
      .catch((cause: unknown) => {
        throw new Error(`Cannot read the OpenID configuration of ${this.#issuer.url}: ${textOf(cause)}.`, { cause });
      });
    const url = new URL(request.url);
    if (url.protocol !== "https:" && url.protocol !== "http:") {
      throw new Error(`The authorization endpoint of ${this.#issuer.url} is not a web address.`);
    }
    const record = { key: request.state.id, value: request.state.toStorageString() };
    return { issuer: this.#issuer, url: url.href, state: url.searchParams.get("state") ?? "", record };
  }

  /** Exchanges the response's code for tokens. The caller has checked that the response has the attempt's `state`. */
  async finish({ record }: Attempt, response: URLSearchParams): Promise<Tokens> {
    // All issuers share the redirect URI, and one provider must never receive another's code (RFC 9207).
    const sender = response.get("iss") ?? this.#issuer.url;
    if (sender !== this.#issuer.url) throw new Error(`The response is from ${sender}, but the issuer's URL is ${this.#issuer.url}.`);
    await this.#client.settings.stateStore.set(record.key, record.value);
    const result = await this.#client.processSigninResponse(`${this.#redirectUri}?${response}`).catch((cause: unknown) => {
      throw this.#explained(cause);
    });
    if (!result.id_token) throw new Error("The provider sent no ID token. The issuer's console scopes must include openid.");
    return { idToken: result.id_token, refreshToken: result.refresh_token, claims: result.profile, receivedUnixMs: Date.now() };
  }

  /** Undefined if there is no refresh token, or if the provider renews only access tokens. */
  async refresh({ idToken, refreshToken, claims }: Tokens): Promise<Tokens | undefined> {
    if (refreshToken === undefined) return undefined;
    const state = { refresh_token: refreshToken, id_token: idToken, profile: claims, session_state: null };
    // biome-ignore lint/correctness/useHookAtTopLevel: not a React hook
    const result = await this.#client.useRefreshToken({ state, timeoutInSeconds: REQUEST_TIMEOUT_S }).catch((cause: unknown) => {
      throw new Error(`The provider did not renew the sign-in: ${textOf(cause)}.`, { cause });
    });
    if (!result.id_token || result.id_token === idToken) return undefined;
    return { idToken: result.id_token, refreshToken: result.refresh_token ?? refreshToken, claims: result.profile, receivedUnixMs: Date.now() };
  }

  #explained(cause: unknown): Error {
    if (cause instanceof ErrorResponse) {
      const isAboutClient = cause.error === "invalid_client" || /client.secret/i.test(cause.error_description ?? "");
      const advice = isAboutClient ? ` ${PUBLIC_CLIENT}.` : "";
      return new Error(`The provider refused the sign-in: ${textOf(cause)}.${advice}`, { cause });
    }
    // A provider that wants a client secret usually sends no CORS headers, so the page cannot read its refusal.
    if (cause instanceof TypeError) {
      const message = `The provider's token endpoint is unreachable, or refuses this page. ${PUBLIC_CLIENT}, and allow the origin ${location.origin}.`;
      return new Error(message, { cause });
    }
    return new Error(`The sign-in failed: ${textOf(cause)}.`, { cause });
  }
}

function textOf(error: unknown): string {
  if (error instanceof ErrorResponse && error.error_description) return `${error.error_description} (${error.error})`;
  return error instanceof Error ? error.message : String(error);
}
