/** Numbers and errors as text for the page. */

import { ForbiddenError, QuotaExceededError, type StoreError, TooLargeError } from "holdfast";

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

export function sizeText(bytes: number): string {
  const power = Math.min(Math.floor(Math.log2(bytes || 1) / 10), UNITS.length - 1);
  const amount = (bytes / 1024 ** power).toLocaleString(undefined, { maximumFractionDigits: 1 });
  return `${amount} ${UNITS[power]}`;
}

export function errorText(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Explains the refusals that rules.toml causes. The store's own messages are written for developers. */
export function uploadErrorText(error: StoreError): string {
  if (error instanceof TooLargeError) return `The file is larger than ${sizeText(error.limit)}.`;
  if (error instanceof QuotaExceededError) return "Your space is full.";
  if (error instanceof ForbiddenError) return "You may not add this file. Is it a picture?";
  return error.message;
}
