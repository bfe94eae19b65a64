import type { Verb } from "holdfast";

export const VERBS: readonly Verb[] = ["read", "list", "create", "replace", "delete"];
