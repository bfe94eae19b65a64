/**
 * Recognises options that ask for protection. A call that lacks one must fail, since ignoring it would destroy or publish data.
 * The patterns for calls match the names in option-names.ts.
 */

/** Calls that can replace or remove an object, or a bucket's settings. */
const WRITES = /put|copy|rename|update|set[ML]|delete|purge|restore|rewind|empty|configure/;
/** The other calls that change something. */
const SHARES_OR_CREATES = /create|invite|accept|setRole|revoke/;
const OVERWRITES = /put|copy|rename|update|restore|rewind|configure/;
const REMOVES = /^(delete|purge)|rewind|empty/;
const CHANGES_PREFIX = /Prefix|rewind|empty/;

export const OVERWRITE = /^(upsert|(allow)?overwrite)$/;

/** Whether `call`, which has no option `name`, would do harm by ignoring it. `known` are the options that it has. */
export function isSafeguard(call: string, name: string, options: Readonly<Record<string, unknown>>, known: readonly string[]): boolean {
  const word = normalised(name);
  const value = options[name];
  if (value === false) {
    const keepsExisting = known.includes("ifNoneMatch") && (options.ifNoneMatch !== undefined || options.ifMatch === null);
    return word === "recursive" ? CHANGES_PREFIX.test(call) : OVERWRITE.test(word) && OVERWRITES.test(call) && !keepsExisting;
  }
  if (word === "ifnonematch" || (word === "ifmatch" && value === null)) {
    return value !== undefined && OVERWRITES.test(call);
  }
  if (!value) {
    return false;
  }
  if (/^(etag|ifmatch|version(id)?)$/.test(word)) {
    // Programs pass an ObjectInfo to keep its attributes. Its version is then no condition.
    const isOfInfo = word !== "ifmatch" && "hash" in options && !REMOVES.test(call);
    const isChecked = known.includes("ifMatch") && options.ifMatch === value;
    return WRITES.test(call) && !isOfInfo && !isChecked;
  }
  // Ignoring a bucket would change the object of the same key in the Store's own bucket.
  if (/^(dryrun$|onlyif)|bucket/.test(word)) {
    return WRITES.test(call) || SHARES_OR_CREATES.test(call);
  }
  if (word === "delimiter") {
    return CHANGES_PREFIX.test(call);
  }
  return /^keep(grant|link|share|sharing)$/.test(word) && (REMOVES.test(call) || call === "rename");
}

/** Ignores case, separators and a plural. */
export function normalised(name: string): string {
  return name.toLowerCase().replace(/[-_]|s$/g, "");
}
