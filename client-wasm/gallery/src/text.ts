/** Names, sizes, dates and errors as the page shows them. */

import { ConditionFailedError, type Grant, QuotaExceededError, TooLargeError, UnauthenticatedError } from "holdfast";

export const ROLES = { viewer: "Viewer", editor: "Editor" };

export function nameOf(path: string): string {
  return /([^/]*)\/?$/.exec(path)?.[1] ?? "";
}

export function grantText({ role, creator, creatorEmail }: Grant): string {
  return `${ROLES[role]} · from ${creatorEmail ?? creator.replace(/^user:[^:]*:/, "")}`;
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
  if (error instanceof ConditionFailedError) return "This name is taken.";
  if (error instanceof TooLargeError) return "This file is too large.";
  if (error instanceof QuotaExceededError) return `There is not enough space: ${error.message}`;
  return error instanceof Error ? error.message : String(error);
}
