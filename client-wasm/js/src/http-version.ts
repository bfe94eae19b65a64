/** Finds out whether requests compete for a browser's six connections per address. */

/** True in a page or its worker, unless the browser has reported HTTP/2 or later for this address. */
export function hasFewConnections(url: string): boolean {
  return typeof XMLHttpRequest === "function" && !performance.getEntriesByType?.("resource")
    .some((entry) => entry.name.startsWith(`${url}/`) && /^h[23]/.test((entry as PerformanceResourceTiming).nextHopProtocol));
}
