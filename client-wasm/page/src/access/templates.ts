/** The snippets that the Rules editor adds to a bucket's TOML. None may repeat a setting, or lift the limits of an existing rule. */

import { type Settings, settingsOf } from "../buckets/settings.js";

type Rule = NonNullable<Settings["allow"]>[number];

const LIMITS = ["quota", "max_size", "max-size", "types"];

export const TEMPLATES = {
  "User folders":
    '[[allow]]\nprefix = "users/{sub}/"\nverbs = ["read", "list", "create", "replace", "delete"]\nquota = "1Gi"',
  "Team folders": '[[allow]]\nprefix = "teams/{teams}/"\nverbs = ["read", "list"]',
  "Share links": '[[allow]]\nprefix = "users/{sub}/"\nverbs = ["read", "share"]',
  // No write verbs: an editor's grant lends the rule that lets the sharer write, with that rule's limits.
  Grants: '[[allow]]\nprefix = "users/{sub}/"\nverbs = ["read", "list", "grant"]',
  "Public read": "public_read = true",
  "Object ACLs": "object_acls = true",
  "Bucket quota": 'quota = "100Gi"',
  "Image sizes": 'image_sizes = [200, 400, 800, "1200x630"]',
  Trash: 'trash = "30d"',
  Expiry: '[[expire]]\nprefix = "tmp/"\nafter = "7d"',
};

/** False also while `text` does not parse, because its rules are then unknown. */
export function canAdd(text: string, template: string): boolean {
  const settings = settingsOf(text);
  if (settings === undefined || text.includes(template)) return false;
  const added = settingsOf(template) ?? {};
  if (!template.startsWith("[[")) return Object.keys(added).every((name) => !(name in settings));
  // A write is allowed if any rule allows it, so a second rule for the same keys would void the first one's limits.
  const rules: readonly Rule[] = Array.isArray(settings.allow) ? settings.allow : [];
  const limited = rules.filter((rule) => allowsWrites(rule) && LIMITS.some((name) => name in rule));
  return !added.allow?.some((rule) => allowsWrites(rule) && limited.some((other) => mayOverlap(rule, other)));
}

/** In TOML, bucket settings go above the first rule. */
export function withTemplate(text: string, template: string): string {
  const parts = template.startsWith("[[") ? [text.trim(), template] : [template, text.trim()];
  return `${parts.join("\n\n").trim()}\n`;
}

/** No node has validated a draft's rules, so their fields may have any type. */
function allowsWrites({ verbs }: Rule): boolean {
  return Array.isArray(verbs) && (verbs.includes("create") || verbs.includes("replace"));
}

/** A placeholder can stand for any name, so only the text before the first one tells prefixes apart. */
function mayOverlap(first: Rule, second: Rule): boolean {
  const startOf = ({ prefix }: Rule) => String(prefix).replace(/\{.*/s, "");
  return startOf(first).startsWith(startOf(second)) || startOf(second).startsWith(startOf(first));
}
