import { type ErrorCode, StoreError } from "holdfast";
import { AdminError } from "holdfast/admin";
import { sentence } from "./format.js";

export function codeOf(error: unknown): ErrorCode | undefined {
  return error instanceof StoreError || error instanceof AdminError ? error.code : undefined;
}

export function isDenied(error: unknown): boolean {
  return codeOf(error) === "forbidden" || codeOf(error) === "unauthenticated";
}

export function messageOf(error: unknown): string {
  return sentence(error instanceof Error ? error.message : String(error));
}

/** Replaces an error's message, except for the request id. */
export function reworded(message: string, cause: unknown): Error {
  const requestId = cause instanceof StoreError || cause instanceof AdminError ? cause.requestId : undefined;
  return new Error(requestId === undefined ? message : `${message} (request id ${requestId})`, { cause });
}

/** For `catch`: says what a failed condition means to the user. */
export function onConflict(message: string): (cause: unknown) => never {
  return (cause) => {
    throw codeOf(cause) === "condition-failed" ? reworded(message, cause) : cause;
  };
}
