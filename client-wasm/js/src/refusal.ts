/** Recognises requests that were refused before any node saw them, usually by a proxy. */

import { type ErrorCode, errorOf, type StoreError } from "./errors.js";

/** The request did nothing. Unless the code is `overloaded`, repeating it will not help. */
export class Refusal extends Error {
  override readonly name = "Refusal";
  readonly code: ErrorCode;
  /** The HTTP status, if one caused it. */
  readonly status: number | undefined;
  /** The gRPC status, if one caused it. */
  readonly grpcStatus: number | undefined;
  /** Set by the channel, if the response had one. */
  requestId: string | undefined;

  constructor(code: ErrorCode, message: string, details: { readonly status?: number; readonly grpcStatus?: number; readonly cause?: unknown } = {}) {
    super(message, details);
    this.code = code;
    this.status = details.status;
    this.grpcStatus = details.grpcStatus;
  }

  /** The error for the caller. */
  toError(endpoint: string, attempts: number): StoreError {
    return errorOf(this, { endpoint, attempts, status: this.status, cause: this.cause ?? this });
  }
}

const CREDENTIALS = "pass the proxy's credentials in the Store's headers option";
const ROUTE = "check the endpoint's path, and that the proxy forwards POST requests to a node";
const ADVICE: Readonly<Record<number, string>> = {
  401: CREDENTIALS,
  403: CREDENTIALS,
  404: ROUTE,
  405: ROUTE,
  413: "raise the proxy's limit on request bodies (nginx: client_max_body_size)",
};
const HTTP_CODES: Readonly<Record<number, ErrorCode>> = { 413: "too-large", 429: "overloaded" };
/** A timeout and a closed connection: the proxy may have forwarded the request. */
const AMBIGUOUS = [408, 499];
export const UNIMPLEMENTED = 12;
/** PERMISSION_DENIED, OUT_OF_RANGE, UNIMPLEMENTED and UNAUTHENTICATED. */
const GRPC_CODES: Readonly<Record<number, ErrorCode>> = { 7: "invalid", 11: "too-large", 12: "invalid", 16: "invalid" };

/** The refusal that an HTTP status stands for, if any. */
export function httpRefusal(url: string, status: number): Refusal | undefined {
  if (status < 400 || status >= 500 || AMBIGUOUS.includes(status)) {
    return undefined;
  }
  const advice = status in ADVICE ? `: ${ADVICE[status]}` : "";
  return new Refusal(HTTP_CODES[status] ?? "invalid", `${url} refused the request with HTTP status ${status}${advice}`, { status });
}

/** The refusal that a gRPC status without Holdfast's error details stands for, if any. */
export function grpcRefusal(url: string, status: number, message: string): Refusal | undefined {
  const code = GRPC_CODES[status];
  const reason = message || (status === UNIMPLEMENTED ? "the node is too old for this call, so upgrade it" : "");
  return code && new Refusal(code, `${url} refused the request with gRPC status ${status}: ${reason}`, { grpcStatus: status });
}
