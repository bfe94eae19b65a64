/** The console's own address, to which a provider appends its response. */

/** The page's own folder, which a proxy may serve under a path. */
export const ENDPOINT = new URL(".", location.href).href.replace(/\/$/, "");
export const REDIRECT_URI = `${ENDPOINT}/`;

/** Removes a provider's response from the address bar and the history entry, and returns it. */
export function takeProviderResponse(): URLSearchParams | undefined {
  const response = new URLSearchParams(location.search);
  if (!["code", "state", "error"].some((name) => response.has(name))) return undefined;
  history.replaceState(null, "", location.pathname + location.hash);
  return response;
}
