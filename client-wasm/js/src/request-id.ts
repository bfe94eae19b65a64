/** The id under which a node logs a request. Errors carry it, and end their message with it. */

/** Undefined if the response has none: nodes name only the requests that they log or trace. */
export function requestIdOf(header: (name: string) => string | null): string | undefined {
  return header("x-request-id") || undefined;
}

/** Names the id once, also where `message` quotes an error of the same request. */
export function withRequestId(message: string, requestId: string | undefined): string {
  const suffix = ` (request id ${requestId})`;
  return requestId === undefined ? message : message.replace(suffix, "") + suffix;
}
