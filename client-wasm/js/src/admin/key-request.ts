/** The fields of the wire's CreateKeyRequest, from the argument of `Admin.createKey`, which may be the rest of a listed key. */

import { refusalOfRestriction } from "../restrictions.js";
import { list, texts, unixMs } from "./arguments.js";
import { AdminError } from "./error.js";
import type { AccessKey, KeyRequest, KeyScope } from "./types.js";

const ALL_VERBS = ["read", "list", "create", "replace", "delete"] as const;

type Scope = ReturnType<typeof scopeFields>;

export function keyFields(key: KeyRequest & Pick<AccessKey, "policies" | "parent" | "disabled" | "retired">) {
  // Only the token of a retired key is dead, so a copy is how to replace it.
  const { name, role = "data", expires, scopes, policies = [], parent, disabled = false, retired: _retired, ...own } = key;
  // A copy without one of these restrictions could do more than the original.
  if (list(policies, "policies").length > 0) throw new AdminError("invalid", "a key with policies can only be created with mc admin");
  if (parent !== undefined) throw new AdminError("invalid", "a key with a parent can only be created with mc admin");
  if (disabled !== false) throw new AdminError("invalid", "a key cannot be created disabled");

  const { bucket = "", verbs = role === "data" ? ALL_VERBS : [] } = own;
  const single = scopeFields({ ...own, bucket, verbs }, "a key");
  const isSingleGiven = Object.values(own).some((value) => value !== undefined);
  const [first = single, ...moreScopes] = scopes === undefined ? [] : scopesOf(scopes, isSingleGiven ? single : undefined);
  const expiresUnixMs = expires === undefined ? 0n : unixMs(expires, "expires");
  return { key: { ...texts({ name, role }), ...first }, expiresUnixMs, moreScopes };
}

/** Refuses a restriction that was put into the call's options instead of the key. */
export function checkKeyOptions(options: object | undefined): void {
  const refusal = refusalOfRestriction("the second argument", options ?? {}, [], { canWrite: true });
  if (refusal !== undefined) throw new AdminError("invalid", `${refusal} A key's limits belong in the first.`);
}

/**
 * A listed key repeats its first scope in `bucket`, `prefix` and `verbs`, which are `single` here. The caller may have edited
 * either form, so the result must stay within both.
 */
function scopesOf(given: readonly KeyScope[], single: Scope | undefined): Scope[] {
  if (!Array.isArray(given)) throw new AdminError("invalid", "scopes must be an array of at least one scope");
  const [first, ...others] = Array.from(given, (scope) => scopeFields({ ...scope }, "a scope"));
  if (first === undefined) {
    // Keys of other roles than `data` are listed with neither scopes nor verbs.
    if (single?.verbs.length === 0) return [single];
    throw new AdminError("invalid", "scopes must be an array of at least one scope");
  }
  if (single === undefined) return [first, ...others];
  if (covers(first, single)) {
    // Narrowing only the first of several scopes would leave access that the caller may have meant to remove.
    if (others.length === 0 || covers(single, first)) return [single, ...others];
  }
  throw new AdminError("invalid", "give either scopes, or bucket, prefix and verbs: they disagree");
}

function covers(outer: Scope, inner: Scope): boolean {
  if (outer.bucket !== "" && outer.bucket !== inner.bucket) return false;
  return inner.prefix.startsWith(outer.prefix) && inner.verbs.every((verb) => outer.verbs.includes(verb));
}

function scopeFields({ bucket, prefix = "", verbs = ALL_VERBS, ...rest }: KeyScope, subject: string) {
  // Ignoring a misspelt field would widen access.
  const [unknown] = Object.keys(rest);
  if (unknown !== undefined) throw new AdminError("invalid", `${subject} has no field "${unknown}"`);
  return { ...texts({ bucket, prefix }), verbs: list(verbs, "verbs") };
}
