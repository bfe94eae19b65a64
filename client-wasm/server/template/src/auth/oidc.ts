/** Sign-in with OpenID Connect: the authorization code flow with PKCE. Tokens last as long as the tab. */

import { ErrorResponse, type User, UserManager } from "oidc-client-ts";

import { audience, clientId, issuer, scope } from "../../deploy.json";
import type { Auth, Session } from "./session";

/** Set from a sign-out until the next sign-in. */
const SIGNED_OUT_KEY = "signed-out";
/** Set when a session ends by itself, until the reloaded page has said so. */
const ENDED_KEY = "session-ended";
const ENDED_MESSAGE = "Your session has ended, and any unfinished upload has failed. Sign in, and add the missing photos again.";

const users = new UserManager({
  authority: issuer,
  client_id: clientId,
  redirect_uri: `${location.origin}/`,
  scope,
  extraQueryParams: audience ? { audience } : {},
  // Tokens are renewed when the store refuses one.
  automaticSilentRenew: false,
});

export const auth: Auth = {
  asksForName: false,

  async restore() {
    if (sessionStorage.getItem(ENDED_KEY) !== null) {
      sessionStorage.removeItem(ENDED_KEY);
      throw new Error(ENDED_MESSAGE);
    }
    const url = new URL(location.href);
    const isAnswer = url.searchParams.has("code") || url.searchParams.has("error");
    if (isAnswer && url.searchParams.has("state")) {
      history.replaceState(null, "", "/");
      await users.signinRedirectCallback(url.href);
      localStorage.removeItem(SIGNED_OUT_KEY);
    }
    const user = await users.getUser();
    return user ? sessionOf(user) : undefined;
  },

  signIn() {
    // The provider's own session outlasts a sign-out here, and would let the next person in as the previous one.
    const hasSignedOut = localStorage.getItem(SIGNED_OUT_KEY) !== null;
    // OpenID Connect lets a provider ignore `offline_access` unless the request also asks for consent.
    const asksForConsent = scope.split(" ").includes("offline_access");
    const prompt = [hasSignedOut && "login", asksForConsent && "consent"].filter(Boolean).join(" ");
    return users.signinRedirect(prompt ? { prompt } : {});
  },

  async signOut() {
    localStorage.setItem(SIGNED_OUT_KEY, "true");
    await users.removeUser();
  },
};

function sessionOf(signedIn: User): Session {
  const { sub, name, email } = signedIn.profile;
  let user = signedIn;
  let renewal: Promise<User> | undefined;
  return {
    id: sub,
    name: name ?? email ?? sub,
    async token({ refresh }) {
      if (refresh) {
        // A refresh token may work only once, so concurrent requests share one renewal.
        renewal ??= renew(user).finally(() => {
          renewal = undefined;
        });
        user = await renewal;
      }
      // Without an audience, many providers' access tokens are not JWTs.
      const token = audience ? user.access_token : user.id_token;
      if (!token) throw new Error("The identity provider sent no token. The scope must include `openid`.");
      return token;
    },
  };
}

/** Gets new tokens, or returns to the sign-in page if the provider gives none. */
async function renew(user: User): Promise<User> {
  try {
    const renewed = user.refresh_token ? await users.signinSilent() : null;
    if (renewed && (audience || renewed.id_token !== user.id_token)) return renewed;
  } catch (error) {
    // An unreachable provider does not end the session.
    if (!(error instanceof ErrorResponse)) throw error;
  }
  await users.removeUser();
  sessionStorage.setItem(ENDED_KEY, "true");
  location.reload();
  throw new Error(ENDED_MESSAGE);
}
