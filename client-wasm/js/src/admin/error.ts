import type { ErrorCode } from "../errors.js";
import { withRequestId } from "../request-id.js";

/** Every error of `Admin`, except an abort. Its codes are those of `StoreError`. */
export class AdminError extends Error {
  override readonly name = "AdminError";
  readonly code: ErrorCode;
  /** Names the request in the node's log. Undefined if no response had an id. */
  readonly requestId: string | undefined;

  constructor(code: ErrorCode, message: string, cause?: unknown, requestId?: string) {
    super(withRequestId(message, requestId), cause === undefined ? undefined : { cause });
    this.code = code;
    this.requestId = requestId;
  }
}
