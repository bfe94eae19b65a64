/**
 * A later sign-in, in a popup, so that the tab keeps its uploads. The popup returns to the console's address, and passes the response on.
 * That goes through a channel, because a provider's Cross-Origin-Opener-Policy cuts the popup's link to its opener.
 */

import { REDIRECT_URI } from "./address.js";
import type { Provider, Tokens } from "./oidc.js";

/** Ends the `state` of a popup's attempt. Other listeners on the channel cannot use a code without its PKCE verifier. */
const STATE_SUFFIX = "popup";
const CHANNEL = `holdfast:${REDIRECT_URI}:sign-in`;

interface PopupOptions {
  readonly asksForAccount: boolean;
  /** The only end of the wait if the user closes the popup, which a page cannot reliably see. */
  readonly signal: AbortSignal;
}

/** Must be called directly from a click, or the browser blocks the popup. */
export async function signInWithPopup(provider: Provider, { asksForAccount, signal }: PopupOptions): Promise<Tokens> {
  const popup = window.open("", "_blank", "popup,width=520,height=680");
  if (popup === null) throw new Error("The browser blocked the sign-in window. Allow popups for this page, and try again.");
  // Otherwise the provider's pages could navigate this tab.
  popup.opener = null;
  const channel = new BroadcastChannel(CHANNEL);
  try {
    const attempt = await provider.begin({ asksForAccount, stateSuffix: STATE_SUFFIX });
    signal.throwIfAborted();
    popup.location.replace(attempt.url);
    return await provider.finish(attempt, await responseWith(attempt.state, channel, signal));
  } finally {
    channel.close();
    popup.close();
  }
}

export function isForOpener(response: URLSearchParams): boolean {
  return response.get("state")?.endsWith(`;${STATE_SUFFIX}`) === true;
}

/** Runs in the popup. */
export function passToOpener(response: URLSearchParams): void {
  new BroadcastChannel(CHANNEL).postMessage(String(response));
  window.close();
}

function responseWith(state: string, channel: BroadcastChannel, signal: AbortSignal): Promise<URLSearchParams> {
  return new Promise((resolve, reject) => {
    signal.addEventListener("abort", () => reject(signal.reason));
    channel.addEventListener("message", ({ data }) => {
      const response = new URLSearchParams(String(data));
      // Other tabs' popups use this channel too.
      if (response.get("state") === state) resolve(response);
    });
  });
}
