import type { Verb } from "holdfast";

/** Without `share`, which publishes files for good and so must be chosen. */
export const DEFAULT_VERBS: readonly Verb[] = ["read", "list", "create", "replace", "delete"];
export const VERBS: readonly Verb[] = [...DEFAULT_VERBS, "share"];
