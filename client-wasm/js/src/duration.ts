/** Lifetimes, as applications pass them. */

import type { Duration } from "./url-types.js";
import { check, shown } from "./words.js";

const UNITS_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };
/** The nodes' limit for signed URLs and signers. */
export const SIGNED_DAYS_MAX = 7;

const warned = new Set<string>();

/** Whole seconds, rounded up, and never 0: on the wire that means a default, which may grant more than the caller asked for. */
export function secondsOf(duration: Duration, option: string, daysMax: number): number {
  const [, count, unit = ""] = /^(\d+(?:\.\d+)?) ?(ms|s|m|h|d)$/.exec(duration as string) ?? [];
  // Programs written for 0.1 may pass milliseconds as a string of digits.
  const ms = count === undefined ? Number(duration) : Math.round(Number(count) * (UNITS_MS[unit] ?? 0));
  check(
    ms >= 1_000 && ms <= daysMax * 86_400_000,
    `${option} must be milliseconds or a duration such as "15m" or "1h", from one second to ${daysMax} days, not ${shown(duration)}`,
  );
  if (count === undefined && looksLikeSeconds(ms) && !warned.has(option)) {
    warned.add(option);
    console.warn(`holdfast: ${option} is in milliseconds, so ${ms} means ${ms / 1_000} s. Write "${ms}s" for seconds, or "${ms / 1_000}s" to silence this.`);
  }
  return Math.ceil(ms / 1_000);
}

/** Under a minute; or whole hours or days if read as seconds, but no round time in milliseconds. */
function looksLikeSeconds(ms: number): boolean {
  return ms < 60_000 || (ms % 3_600 === 0 && ms % 1_000 !== 0) || (ms % 86_400 === 0 && ms % 60_000 !== 0);
}
