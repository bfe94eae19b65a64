/** The identity of one mutation across all its requests: in a batch, alone, and again after an outage. */

import type { Core } from "./core-host.js";
import { bytesOf } from "./hex.js";
import { now } from "./limits.js";

/** Stands in for the op id where a request is only validated or measured. */
export const PLACEHOLDER_OP: Uint8Array = new Uint8Array(16).fill(1);

/** Invariant: while `doubtful`, the op id changes only on the core's instruction. */
export class Mutation {
  op = PLACEHOLDER_OP;
  /** A request with this op id may have taken effect, or still can. */
  doubtful = false;
  /** The number of the next request, by which nodes tell a retry from a copy that the browser made. */
  nextAttempt = 1;

  /** Call when the request leaves the queue: nodes distrust op ids older than 30 s. */
  onAdmitted(core: Core): void {
    if (!this.doubtful) {
      this.renew(core, "");
    }
  }

  /** Takes a new op id above `floor` (hex, or empty). */
  renew(core: Core, floor: string): void {
    this.op = core.opId(Date.now(), crypto.getRandomValues(new Uint8Array(10)), bytesOf(floor), now());
  }

  /** Call for every request that carries the op id. Returns that request's number. */
  onSend(): number {
    this.doubtful = true;
    return this.nextAttempt++;
  }
}
