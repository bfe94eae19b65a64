/** Warns about options that would be ignored. Working programs may pass extra fields, so it refuses only safeguards and restrictions of access. */

import { errorOf } from "./errors.js";
import { refusalOfRestriction } from "./restrictions.js";
import { isSafeguard, normalised, OVERWRITE } from "./safeguards.js";
import { STORED_HEADERS } from "./stored-headers.js";
import { wrongType } from "./words.js";

const CALL = ["signal", "timeout"];
const CONDITION = ["ifMatch", "ifNoneMatch"];
const ATTRIBUTES = ["contentType", "metadata", ...STORED_HEADERS.map(([option]) => option)];
const OBJECT = [...ATTRIBUTES, ...CONDITION];
const COPY = ["fromVersion", "toBucket", ...CONDITION, ...CALL];
const GET = ["range", "onProgress", ...CONDITION, ...CALL];
const LIST = ["delimiter", "pageSize", ...CALL];
const PURGE = ["bypassGovernance", ...CALL];
const IMAGE = ["width", "height", "fit", "quality", "format"];
const URL_OPTIONS = ["version", "download", ...IMAGE];

const KNOWN = {
  Store: ["bucket", "endpoints", "endpointsOnly", "publicUrl", "headers", "token", "singleUser", "timeout", "fetch"],
  put: [...OBJECT, "onProgress", ...CALL],
  "putMany item": ["key", "body", ...OBJECT],
  get: GET,
  saveTo: GET,
  delete: [...CONDITION, ...CALL],
  copy: COPY,
  rename: COPY,
  list: LIST,
  listPage: ["delimiter", "pageSize", "cursor", ...CALL],
  watch: ["delimiter", "signal"],
  update: [...OBJECT, ...CALL],
  setMetadata: [...ATTRIBUTES, "ifMatch", ...CALL],
  find: ["sort", "limit", "name", ...CALL],
  deletePrefix: ["all", "dryRun", "keepGrants", "onProgress", ...CALL],
  cluster: ["places", ...CALL],
  url: URL_OPTIONS,
  srcset: URL_OPTIONS,
  signedUrl: ["expiresIn", "verbs", "maxSize", ...URL_OPTIONS, ...CALL],
  signer: ["expiresIn", "window", ...CALL],
  "signer.url": URL_OPTIONS,
  "signer.srcset": URL_OPTIONS,
  "signer.folderUrl": [],
  "shares.create": ["expiresIn", "version", ...IMAGE, ...CALL],
  "shares.createFolder": ["list", "expiresIn", ...IMAGE, ...CALL],
  "grants.create": ["to", "role", "expiresIn", "issuer", ...CALL],
  "grants.invite": ["role", "expiresIn", "issuer", ...CALL],
  "versions.list": ["pageSize", ...CALL],
  "versions.listAll": LIST,
  "versions.get": GET,
  "versions.restore": [...CONDITION, ...CALL],
  "versions.setLock": ["versionId", "retention", "legalHold", ...PURGE],
  "versions.rewind": ["dryRun", "onChange", "onProgress", ...CALL],
  "trash.list": LIST,
  "trash.empty": ["all", "dryRun", "onProgress", ...PURGE],
  purge: PURGE,
};

/** The calls whose only options are those of {@link CALL}. */
type PlainCall =
  | "deleteMany" | "grants.setRole" | "trash.undelete" | "shares" | "grants" | "whoami" | "buckets" | "buckets.create"
  | "buckets.configure" | "buckets.delete" | "accept" | "revoke" | "head" | "usage" | "outcome" | "putMany" | "getMany";

type CallName = keyof typeof KNOWN | PlainCall;

/** Names that other storage clients use for an option, in lower case. */
const ALIASES: Readonly<Record<string, readonly string[]>> = {
  endpoints: ["url", "baseurl", "host", "node", "server"],
  bucket: ["bucketname"],
  toBucket: ["bucket", "destinationbucket"],
  token: ["accesstoken", "accesskey", "apikey", "auth", "jwt"],
  expiresIn: ["expires", "expiry", "ttl"],
  verbs: ["method", "action"],
  fromVersion: ["etag", "version", "versionid"],
  ifMatch: ["etag", "version", "versionid", "onlyif"],
  version: ["etag", "versionid", "v"],
  contentType: ["type", "mime", "mimetype"],
  metadata: ["meta", "custommetadata"],
  onProgress: ["progress", "onuploadprogress", "ondownloadprogress"],
  signal: ["abortsignal", "abortcontroller"],
  timeout: ["timeoutms"],
  cursor: ["pagetoken", "continuationtoken"],
  width: ["w"],
  height: ["h"],
  fit: ["resize"],
  quality: ["q"],
  pageSize: ["limit", "maxkeys"],
  keepGrants: ["keepsharing", "keeplinks", "keepshares"],
};

/** The names of the calls that give access. */
const GIVES_ACCESS = /^(sign|shares\.|grants\.)/;

const warned = new Set<string>();

/** Warns once per call name and option. Throws if `options` is null or undefined. */
export function warnOfUnknown(call: CallName, options: object): void {
  if (options === null || options === undefined) {
    throw wrongType(`the options of ${call}`, "a plain object", options);
  }
  const known = optionsOf(call);
  const refusal = GIVES_ACCESS.test(call) && refusalOfRestriction(call, options, known, call === "grants.setRole" ? { canWrite: true } : {});
  if (refusal) {
    throw errorOf({ code: "invalid", message: `${refusal} ${listed(known)}` });
  }
  for (const name of Object.keys(options)) {
    if (known.includes(name)) {
      continue;
    }
    if (isSafeguard(call, name, options as Record<string, unknown>, known)) {
      throw errorOf({ code: "invalid", message: `${call} has no option "${name}". ${advice(name, known, wayForward(call, name))}` });
    }
    if (!warned.has(`${call} ${name}`)) {
      warned.add(`${call} ${name}`);
      console.warn(`holdfast: ${call} ignores the unknown option "${name}". ${advice(name, known, listed(known))}`);
    }
  }
}

/** Warns like {@link warnOfUnknown}, and reads the options now: the caller may change them while the call's part is loaded. */
export function captured<Options extends object>(call: CallName, options: Options): Options {
  warnOfUnknown(call, options);
  return Object.fromEntries(optionsOf(call).map((name) => [name, copied(options[name as keyof Options])])) as Options;
}

/** A copy of an array; any other value as it is. */
export function copied<T>(value: T): T {
  return Array.isArray(value) ? [...value] as T : value;
}

function optionsOf(call: CallName): readonly string[] {
  return KNOWN[call as keyof typeof KNOWN] ?? CALL;
}

/** Names the known option or the call that `name` stands for, or else returns `fallback`. */
function advice(name: string, known: readonly string[], fallback: string): string {
  const word = normalised(name);
  if (word === "versionid" && known === GET) {
    return "Use versions.get(key, versionId) to read an old version.";
  }
  if (word === "versionid" && known === KNOWN.delete) {
    return "Use versions.purge(key, versionId) to remove one version, or ifMatch.";
  }
  if ((OVERWRITE.test(word) || word === "onlyifnew") && known.includes("ifNoneMatch")) {
    return 'Use ifNoneMatch: "*" to keep an existing object.';
  }
  const meant = known.filter((option) => [option, ...ALIASES[option] ?? []].map(normalised).includes(word));
  return meant.length === 0 ? fallback : `Did you mean "${meant.join('" or "')}"?`;
}

/** What to do about a safeguard for which the call has no option under any name. */
function wayForward(call: string, name: string): string {
  if (/^(delimiter|recursive)/i.test(name)) {
    return "It includes subfolders: list with a delimiter, and change each key.";
  }
  if (/bucket/i.test(name)) {
    return "Use a Store of that bucket.";
  }
  if (call.endsWith("Many") && !/^(dry|keep)/i.test(name)) {
    return "Use ifMatch or ifNoneMatch on each putMany item or delete.";
  }
  return "Check first, then call it without that option.";
}

function listed(known: readonly string[]): string {
  return known.length === 0 ? "It has no options." : `Its options are ${known.join(", ")}.`;
}
