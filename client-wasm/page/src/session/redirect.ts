/** The first sign-in, for which the tab itself goes to the provider and back. */

import { loadPart } from "../shell/on-demand.js";
import { REDIRECT_URI } from "./address.js";
import type { Attempt, AttemptOptions } from "./oidc.js";
import type { SignedIn } from "./person.js";
import type { SignInIssuer } from "./sign-in-issuers.js";
import { savedAttempt } from "./storage.js";

interface Pending {
  readonly attempt: Attempt;
  /** The console's route, which the provider never sees. */
  readonly fragment: string;
}

export async function leaveForProvider(issuer: SignInIssuer, options: AttemptOptions): Promise<void> {
  const { Provider } = await loadPart("oidc");
  const attempt = await new Provider(issuer, REDIRECT_URI).begin(options);
  savedAttempt.write(JSON.stringify({ attempt, fragment: location.hash } satisfies Pending));
  if (savedAttempt.read() === undefined) throw new Error("Single sign-on needs session storage, which this browser blocks.");
  location.assign(attempt.url);
}

/** Restores the route, and finishes the sign-in that this tab began. An attempt serves only one response. */
export async function returnFromProvider(response: URLSearchParams): Promise<SignedIn> {
  const saved = savedAttempt.read();
  savedAttempt.write(undefined);
  const pending: Pending | undefined = saved === undefined ? undefined : JSON.parse(saved);
  if (pending !== undefined) history.replaceState(null, "", location.pathname + pending.fragment);
  if (pending === undefined || response.get("state") !== pending.attempt.state) {
    throw new Error("The provider's response has the wrong state: it does not belong to a sign-in from this tab. Sign in again.");
  }
  const { issuer } = pending.attempt;
  const { Provider } = await loadPart("oidc");
  return { issuer, tokens: await new Provider(issuer, REDIRECT_URI).finish(pending.attempt, response) };
}
