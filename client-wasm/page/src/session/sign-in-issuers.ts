/** The issuers that the sign-in page offers, which every node publishes. */

/** An issuer that was set with `--console`. */
export interface SignInIssuer {
  readonly name: string;
  readonly url: string;
  readonly clientId: string;
  /** Separated by spaces. */
  readonly scopes: string;
}

interface Published {
  readonly issuers: readonly (Omit<SignInIssuer, "clientId"> & { readonly client_id: string })[];
}

export async function fetchSignInIssuers(): Promise<SignInIssuer[]> {
  const response = await fetch("_console/sign-in.json", { cache: "no-store" });
  if (response.status === 503) throw new Error("the cluster's access settings are unavailable");
  if (response.status >= 500) throw new Error(`the node answered with HTTP status ${response.status}`);
  // During an upgrade, a load balancer may choose a node without single sign-on.
  if (!response.ok) return [];
  const { issuers }: Published = await response.json();
  return issuers.map(({ name, url, client_id, scopes }) => ({ name, url, clientId: client_id, scopes }));
}
