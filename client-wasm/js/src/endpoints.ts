/** The addresses of nodes, and of objects on them. */

import type { StoreOptions } from "./types.js";

/** A comma before another address, or before nothing. Any other belongs to a path. */
const SEPARATOR = /,(?=\s*(?:https?:\/\/|,|$))/i;

/** Normalises the `endpoints` option. The core validates the result. */
export function endpointsOf(given: StoreOptions["endpoints"]): readonly string[] {
  const origin = typeof location === "object" && location.origin.startsWith("http") ? location.origin : undefined;
  return [given ?? origin ?? []].flat()
    .flatMap((list) => String(list).split(SEPARATOR)).map((endpoint) => endpoint.trim()).filter(Boolean)
    .map((endpoint) => (origin !== undefined && endpoint.startsWith("/") ? new URL(endpoint, origin).href : endpoint))
    .map((endpoint) => endpoint.replace(/^https?:/i, (scheme) => scheme.toLowerCase()).replace(/\/+$/, ""));
}

/** Whether `url` is an advertised address without TLS, although the application chose TLS. */
export function isDowngrade(endpoints: readonly string[], url: string): boolean {
  const isSecure = (address: string): boolean => /^\s*https:/i.test(address);
  return !isSecure(url) && endpoints.some(isSecure) && !endpoints.includes(url);
}

/** The plain HTTP address of an object. */
export function objectUrl(endpoint: string, bucket: string, key: string): string {
  const path = key.split("/").map(encodeURIComponent).join("/");
  return `${endpoint}/o/${encodeURIComponent(bucket)}/${path}`;
}
