/** The two ways to sign in. The rest of the app is the same for both. */

export interface Auth {
  /** Whether `signIn` takes a name, instead of going to a provider. */
  readonly asksForName: boolean;
  /** The signed-in user's subject. */
  currentUser(): Promise<string | undefined>;
  /** The Store's token function. */
  accessToken(request: { readonly refresh: boolean }): Promise<string | undefined>;
  signIn(name: string): Promise<void>;
  signOut(): Promise<void>;
}

export function loadAuth(): Promise<Auth> {
  return import.meta.env.VITE_OIDC_ISSUER ? import("./oidc.js") : import("./local.js");
}
