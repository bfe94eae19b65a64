/** Turns the failure of a request into the error of the call that it served. */

import {
  CancelledError, ConditionFailedError, type ErrorCode, errorOf, type Fault, QuotaExceededError, StoreError, TooLargeError,
} from "./errors.js";
import { hexOf } from "./hex.js";
import type { Mutation } from "./mutation.js";

/** What to check when no node answers: a browser does not say why. */
export const UNREACHABLE_HINT =
  "Is a node running there? Is the browser online? A page from https:// cannot call http:// nodes; a public page needs the "
  + "user's permission for nodes in a local network; certificates must be trusted; and browsers hide a proxy's 401 or 413 "
  + "from another origin unless it has CORS headers.";

/** The likeliest cause when a browser's requests over HTTP/1.1 get neither a response nor an error. */
export const CONNECTIONS_HINT =
  "Requests hang: are six tabs watching or downloading? Over HTTP/1.1 a browser has six connections per address. Close some, or use HTTP/2.";

const outages = new WeakSet<StoreError>();

/** Marks an error as caused by a stall in which no node answered. */
export function asOutage(error: StoreError): StoreError {
  outages.add(error);
  return error;
}

/** Whether {@link asOutage} marked it. */
export function isOutage(error: unknown): boolean {
  return error instanceof StoreError && outages.has(error);
}

/** Whether access control refused the request. That request did nothing, but earlier ones may still take effect. */
export function isDenial(code: ErrorCode): boolean {
  return code === "unauthenticated" || code === "forbidden" || code === "quota-exceeded";
}

/** Adds the key and the op id. If an earlier request may have taken effect, any error becomes `outcome-unknown`. */
export function attributed(error: unknown, key: string, mutation?: Mutation, source?: string): unknown {
  if (!(error instanceof StoreError)) {
    return error;
  }
  const hidesDoubt = mutation?.doubtful === true && error.code !== "outcome-unknown";
  if (error.key !== undefined && !hidesDoubt) {
    return error;
  }
  const sequel = error instanceof CancelledError ? error.message : `its retry failed with ${error.code}`;
  const fault: Fault = hidesDoubt
    ? { code: "outcome-unknown", message: `an earlier request may have taken effect, and ${sequel}` }
    : faultOf(error);
  const { endpoint, attempts, hint, status, requestId } = error;
  const operation = mutation !== undefined && (attempts > 0 || mutation.doubtful) ? hexOf(mutation.op) : undefined;
  const cause = hidesDoubt ? error : error.cause;
  const result = errorOf({ ...fault, requestId }, { key, source, operation, endpoint, attempts, hint, status, cause });
  return isOutage(error) ? asOutage(result) : result;
}

function faultOf(error: StoreError): Fault {
  return {
    code: error.code,
    message: error.message,
    ...(error instanceof ConditionFailedError && { currentVersion: error.currentVersion }),
    ...(error instanceof TooLargeError && { limit: error.limit }),
    ...(error instanceof QuotaExceededError && error.limit !== undefined && { limit: error.limit, used: error.used ?? 0 }),
  };
}
