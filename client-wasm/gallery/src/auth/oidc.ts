/** Sign-in with OpenID Connect: authorization code flow with PKCE, and refresh tokens. */

import { UserManager } from "oidc-client-ts";

export const asksForName = false;

const users = new UserManager({
  authority: import.meta.env.VITE_OIDC_ISSUER,
  client_id: "gallery",
  redirect_uri: `${location.origin}/`,
  scope: "openid photos",
  // Tokens are renewed on demand, in `accessToken`.
  automaticSilentRenew: false,
});

/** The signed-in user's subject. Completes a sign-in if the provider has just redirected here. */
export async function currentUser(): Promise<string | undefined> {
  const url = new URL(location.href);
  if (url.searchParams.has("state")) {
    history.replaceState(null, "", "/");
    const { state } = await users.signinRedirectCallback(url.href);
    location.hash = String(state ?? "");
  }
  return (await users.getUser())?.profile.sub;
}

/** The Store's token function. */
export async function accessToken({ refresh }: { readonly refresh: boolean }): Promise<string | undefined> {
  const user = await users.getUser();
  return (user !== null && (refresh || user.expired) ? await users.signinSilent() : user)?.access_token;
}

export function signIn(): Promise<void> {
  // The fragment may hold an invitation. This state stays in the browser.
  return users.signinRedirect({ prompt: "login", state: location.hash });
}

export function signOut(): Promise<void> {
  return users.removeUser();
}
