/**
 * Recognises unknown options that ask for less access, by the names that other storage clients use. Ignoring one would give more
 * access than the caller meant. Patterns match names in lower case without separators.
 */

/** Options that restrict if they are set: by secret, time, count, audience and content. */
const LIMITS = [
  /passw|passphrase|(pass|access|pin)code|^(pass|pwd|secret|pin|t?otp)$/,
  /expir|ttl(s|ms|seconds)?$|until|deadline|life(time|span)|timetolive|duration|^(exp$|revoke|(second|minute|hour|day)s$|valid(?!at)|not(before|after)|(start|end)s?(at|on|date|time))/,
  /^max(?!retr|attempt|size)|^limit|limit$|once$|onetime|singleuse|^(downloads|uses|views)$/,
  /^(allowed|exclude|include$|require|restrict|only|private|ip)|(allow|white)list|cidr|referr?er$|^(to|user|email|recipient|group|audience|auth|prefix|domain|origin)s?$/,
  /^(width|height|size|fit|quality|format|w|h|q|resize|thumbnail|types|transform|image|watermark|version|versionid|ifmatch|pinned)$|^strip|^(no|disable|block)download/,
];
/** Options that restrict if they are false. */
const PERMISSIONS = /^(public|recursive|download$|(allow|can)(download|read))/;
/** The same two kinds, for access that can write. */
const WRITE_LIMITS = /^(read|view)only|^maxsize|quota|contentlength|^(content|mime)?types?$|^accept$|ifnonematch/;
const WRITE_PERMISSIONS = /^(allow|can)?(overwrite|upsert|replace|write|edit|upload|delete)$/;
/** Options that list the rights to give. */
const RIGHTS = /^(verb|method|action|permission|role)s?$/;
const READING = /^(r|read|get|view|viewer)$/i;
/** Options that restrict unless they say "public". */
const VISIBILITY = /^(access|acl|visibility)$/;
/** Options that hold further options. */
const GROUPS = /^(settings|options|config|policy)$/;

/** The message that refuses the first restriction in `options` that is not `known`. Undefined if there is none. */
export function refusalOfRestriction(call: string, options: object, known: readonly string[], { canWrite = asksToWrite(options) } = {}): string | undefined {
  const given: Record<string, unknown> = Object(options);
  for (const name in given) {
    const entries: [string, unknown][] = GROUPS.test(name) ? Object.entries(Object(given[name])) : [[name, given[name]]];
    if (!known.includes(name) && entries.some(([inner, value]) => restricts(inner.toLowerCase().replace(/[-_]/g, ""), value, canWrite))) {
      return `${call} cannot restrict access by "${name}".`;
    }
  }
  return undefined;
}

function asksToWrite({ role, verbs }: { role?: unknown; verbs?: unknown }): boolean {
  return role === "editor" || !READING.test(String(verbs ?? "read"));
}

function restricts(name: string, value: unknown, canWrite: boolean): boolean {
  if (value === undefined || value === null || value === "") {
    return false;
  }
  if (value === false) {
    return PERMISSIONS.test(name) || (canWrite && WRITE_PERMISSIONS.test(name));
  }
  if (VISIBILITY.test(name)) {
    return !/^public/i.test(String(value));
  }
  if (RIGHTS.test(name)) {
    return canWrite || !READING.test(String(value));
  }
  return LIMITS.some((pattern) => pattern.test(name)) || (canWrite && WRITE_LIMITS.test(name));
}
