/** Tells a browser, which has one user at a time, from a server, which has many. */

/** True in a page or its worker. Servers imitate both, as with jsdom or Deno's workers, so any sign of one decides. */
export function isBrowser(): boolean {
  const { document, importScripts, location, process: host, Deno, EdgeRuntime } = Object(globalThis);
  return Boolean((document ?? importScripts) && location && !(Deno ?? EdgeRuntime ?? host?.versions?.node));
}
