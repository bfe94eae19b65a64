/** Names, sizes, dates and errors as the page shows them. */

import { ConditionFailedError, ForbiddenError, QuotaExceededError, TooLargeError, UnauthenticatedError } from "holdfast";

import { PHOTO_TYPES } from "./library.js";

export function nameOf(key: string): string {
  return key.slice(key.lastIndexOf("/") + 1);
}

export function sizeText(bytes: number): string {
  const power = Math.min(3, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  return `${(bytes / 1024 ** power).toLocaleString("en", { maximumFractionDigits: bytes < 10 * 1024 ** power ? 1 : 0 })} ${["B", "KiB", "MiB", "GiB"][power]}`;
}

export function dateText(date: Date): string {
  return date.toLocaleString("en", { dateStyle: "medium", timeStyle: "short" });
}

export function errorText(error: unknown): string {
  if (error instanceof UnauthenticatedError) return `Please sign out and sign in again: ${error.message}`;
  return error instanceof Error ? error.message : String(error);
}

/** The refusals that `rules.toml` and `ifNoneMatch` can cause, in a user's words. */
export function refusalText(error: unknown, file: File | undefined): string {
  if (error instanceof ConditionFailedError) return "You already have this photo.";
  if (error instanceof TooLargeError) return "This file is too large.";
  if (error instanceof QuotaExceededError) return "Your storage is full. Delete some photos first.";
  if (error instanceof ForbiddenError && !PHOTO_TYPES.includes(file?.type ?? "")) return "This file's type is not JPEG, PNG, WebP or GIF.";
  return errorText(error);
}
