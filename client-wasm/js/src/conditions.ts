/** Versions and conditions, from the forms that applications pass to the form that the core takes. */

import type { ConditionOptions } from "./types.js";
import { check, text } from "./words.js";

/** Accepts a version or its ETag. A proxy that compresses weakens the ETag, but the version in it is still exact. */
export function versionOf(value: unknown, option: string): string {
  return text(value, option).replace(/^(?:W\/)?"([^"*]+)"$/, "$1");
}

/** Returns `absent`, `present`, a version, or the empty string for no condition. */
export function conditionOf({ ifMatch, ifNoneMatch }: ConditionOptions): string {
  check(ifMatch === undefined || ifNoneMatch === undefined, "give ifMatch or ifNoneMatch, not both");
  if (ifNoneMatch !== undefined || ifMatch === null) {
    return "absent";
  }
  if (ifMatch === undefined) {
    return "";
  }
  const version = versionOf(ifMatch, "ifMatch");
  // The core would take these for other conditions.
  check(!["", "absent", "present"].includes(version), "ifMatch must be a version, an ETag, * or null");
  return version === "*" ? "present" : version;
}

/** Whether a non-empty result of {@link conditionOf} holds. `version` is null if there is no object. */
export function holds(condition: string, version: string | null): boolean {
  return version === null ? condition === "absent" : condition === "present" || condition === version;
}
