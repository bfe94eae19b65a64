import type { ErrorCode } from "../errors.js";

/** Every error of `Admin`, except an abort. Its codes are those of `StoreError`. */
export class AdminError extends Error {
  override readonly name = "AdminError";
  readonly code: ErrorCode;

  constructor(code: ErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
  }
}
