/** Decides what the refusal of one item of a batch means. The core sees only the batch as a whole. */

import type { ErrorCode } from "./errors.js";
import { isDenial } from "./failure.js";

/** `final`: the call's result. `again`: nothing happened; retry alone. `doubtful`: retry alone under the same op id. */
export type Verdict = "final" | "again" | "doubtful";

/** How a put was sent. */
export interface PutHistory {
  /** Another request with the same op id may have taken effect. */
  readonly repeated: boolean;
  /** The answered request was marked as a retry. */
  readonly retry: boolean;
  readonly tookMs: number;
}

/** The core's `COPIES_MS_MAX`: a later refusal may answer a copy of the request that the browser sent by itself. */
const COPIES_MS_MAX = 30_000;
const AMBIGUOUS: readonly ErrorCode[] = ["timeout", "outcome-unknown", "internal", "overloaded"];

/** `put` is undefined for a get. */
export function judge(code: ErrorCode, put: PutHistory | undefined): Verdict {
  // Every node gives these for every attempt.
  if (code === "invalid" || code === "range") {
    return "final";
  }
  if (put === undefined) {
    return code === "not-found" || isDenial(code) ? "final" : "again";
  }
  if (put.repeated || put.tookMs > COPIES_MS_MAX || AMBIGUOUS.includes(code) || (code === "stale-op-id" && put.retry)) {
    return "doubtful";
  }
  return code === "condition-failed" || code === "disk-full" || isDenial(code) ? "final" : "again";
}
