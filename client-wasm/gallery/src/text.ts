/** Names, sizes, dates and errors as the page shows them. */

import { ConditionFailedError, type Grant, QuotaExceededError, TooLargeError, UnauthenticatedError } from "holdfast";

import { nameOf } from "./paths.js";

export const ROLES = { viewer: "Viewer", editor: "Editor" };

/** "1 file" or "3 files". */
export function countText(count: number, noun: string): string {
  return `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;
}

/** The name of a single path, or else the number of paths. */
export function itemsText(paths: readonly string[]): string {
  return paths.length === 1 ? `“${nameOf(paths[0] ?? "")}”` : countText(paths.length, "item");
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

export function dayText(date: Date): string {
  return date.toLocaleDateString("en", { dateStyle: "medium" });
}

export function errorText(error: unknown): string {
  if (error instanceof UnauthenticatedError) return `Please sign out and sign in again: ${error.message}`;
  if (error instanceof ConditionFailedError && error.currentVersion !== null) return "This name is taken.";
  if (error instanceof TooLargeError) return "This file is too large.";
  if (error instanceof QuotaExceededError) return `There is not enough space (${error.message}). The trash and earlier versions count too.`;
  return error instanceof Error ? error.message : String(error);
}
