/** A hook's settings and counts as text. */

import type { Hook, HookEventKind } from "holdfast/admin";
import { formatNumber, sentence } from "../ui/format.js";

export const KINDS: readonly HookEventKind[] = ["created", "replaced", "deleted", "expired"];
export const FORMATS = { holdfast: "Holdfast", s3: "S3 event JSON" };

/** One line for each filter. */
export function formatFilters(filters: Hook["filters"]): string {
  const lines = filters.map(({ prefix, suffix, kinds }) => {
    const events = KINDS.every((kind) => kinds.includes(kind)) ? "All events" : sentence(kinds.join(", "));
    return prefix || suffix ? `${events}: ${prefix}*${suffix}` : events;
  });
  return lines.join("\n") || "All events";
}

export function formatCount(count: number | undefined): string {
  return count === undefined ? "Unknown" : formatNumber(count);
}
