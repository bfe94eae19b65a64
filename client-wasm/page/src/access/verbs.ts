import type { Verb } from "holdfast";

/** Without those that must be chosen: `share` and `grant` let others in, `history` shows deleted ones, and `purge` destroys them. */
export const DEFAULT_VERBS: readonly Verb[] = ["read", "list", "create", "replace", "delete"];
export const VERBS: readonly Verb[] = [...DEFAULT_VERBS, "share", "grant", "history", "purge"];
