/** Public types for tokens, signed URLs, usage and buckets. */

import type { CallOptions, UrlOptions } from "./types.js";
import type { Duration } from "./url-types.js";
import type { Retention } from "./version-types.js";

/**
 * A JWT, an access key or a signed URL's token; or a function that returns one, or nothing for an anonymous request.
 * `refresh` is true when a node has refused the previous result.
 */
export type TokenSource =
  | string
  | ((request: { readonly refresh: boolean }) => string | null | undefined | Promise<string | null | undefined>);

/**
 * An action that a rule can allow. `create` writes a new key, `replace` an existing one, and `share` makes a share link.
 * `history` reaches old versions and the trash, and `purge` removes them for good. `grant` shares with other users.
 */
export type Verb = "read" | "list" | "create" | "replace" | "delete" | "share" | "history" | "purge" | "grant";

/** Options of `signedUrl`. The signature covers the version and the image options. */
export interface SignedUrlOptions extends CallOptions, UrlOptions {
  /** From one second to seven days; rounded up to seconds. Default: one hour. */
  readonly expiresIn?: Duration;
  /** Default: `["read"]`. Nodes refuse `share`, `history`, `purge` and `grant`. */
  readonly verbs?: readonly Exclude<Verb, "list">[];
  /** The largest upload in bytes. Default: the signer's own limit. */
  readonly maxSize?: number;
}

/** A limit on the total size of the keys under a prefix. */
export interface Quota {
  /** Empty: the whole bucket. */
  readonly prefix: string;
  /** Bytes. */
  readonly limit: number;
  /** The bytes that count towards it. Quotas are soft, so this can exceed the limit. */
  readonly used: number;
}

/** What is stored under a prefix, and the limits on the caller's writes there. */
export interface PrefixUsage {
  readonly objects: number;
  /** The sum of their sizes. */
  readonly bytes: number;
  /** What counts towards a quota: each object and old version as at least 1 KiB, plus `uploadBytes`. */
  readonly chargedBytes: number;
  /** Of unfinished uploads. The parts of S3 multipart uploads count only for the whole bucket. */
  readonly uploadBytes: number;
  /** Noncurrent versions and delete markers. */
  readonly versions: number;
  /** The sum of their sizes. */
  readonly versionBytes: number;
  /** The one of `quotas` with the fewest bytes left. */
  readonly quota: Quota | undefined;
  /** That of the caller's rule first, then that of the bucket. */
  readonly quotas: readonly Quota[];
  /** The largest object in bytes. Undefined: no rule limits it. */
  readonly maxSize: number | undefined;
  /** Allowed content types, such as `image/*`. Empty: any. */
  readonly types: readonly string[];
}

/** Limits on writes. A size is a number of bytes, or a string such as `"50Mi"`. */
export interface WriteLimits {
  /** The largest object. */
  readonly maxSize?: number | string;
  /** Allowed content types, such as `image/*`. */
  readonly types?: readonly string[];
  /** Soft limit on the total size: of the bucket, or in a rule, of each expanded prefix. */
  readonly quota?: number | string;
}

/** Allows verbs on the keys under a prefix. */
export interface Rule extends WriteLimits {
  /** May contain claims, as in `users/{sub}/`. In a claim's value `%` becomes `%25`, and `/` becomes `%2F`. */
  readonly prefix: string;
  readonly verbs: readonly Verb[];
  /** Applies to callers without a token. */
  readonly anonymous?: boolean;
  /** Covers only the caller's own objects. Not with `list` or `anonymous`. */
  readonly owner?: boolean;
  /** The name of the issuer whose users it applies to. Default: `default`. */
  readonly issuer?: string;
  /** Claims that the token must have. */
  readonly claims?: Readonly<Record<string, string | number | boolean>>;
}

/** Deletes by age. Ages are strings such as `"12h"`, `"30d"` or `"1y"`; whole days are rounded up to the next midnight UTC. */
export interface ExpiryRule {
  readonly id?: string;
  /** Default: true. */
  readonly enabled?: boolean;
  /** Default: the whole bucket. */
  readonly prefix?: string;
  /** S3 tags that an object must have. */
  readonly tags?: Readonly<Record<string, string>>;
  /** Bytes, or a string such as `"50Mi"`. */
  readonly largerThan?: number | string;
  readonly smallerThan?: number | string;
  /** Deletes current objects of this age. A bucket with versions keeps them as old versions. */
  readonly after?: string;
  /** In place of `after`: a day, such as `"2027-03-01"`. */
  readonly on?: string;
  /** Removes versions that have been noncurrent for this long. */
  readonly versionsAfter?: string;
  /** Exempts this many of each key's newest noncurrent versions. */
  readonly keepVersions?: number;
  /** Removes delete markers that have no version beneath them. */
  readonly markers?: boolean;
  /** Aborts unfinished uploads of this age. */
  readonly uploadsAfter?: string;
}

/** The retention that new versions get: both fields, or neither. */
export interface LockConfig {
  readonly mode?: Retention["mode"];
  /** Such as `"30d"`. */
  readonly retain?: string;
}

/** The claims by which grants may name their recipients. Users must not be able to edit them. */
export interface GrantsConfig {
  /** The claim with the address, and the claim that is true once it is verified. Default: no grants to addresses. */
  readonly email?: { readonly claim: string; readonly verified: string };
  /** Claims that list a user's groups. */
  readonly groups?: readonly string[];
}

/** A bucket's settings. */
export interface BucketConfig extends WriteLimits {
  /** Objects can be read without a token. */
  readonly publicRead?: boolean;
  /** As on AWS: `public-read` lets anyone list, and `public-read-write` also write and delete. Neither allows reading objects. */
  readonly acl?: "private" | "public-read" | "public-read-write";
  /** Objects with the S3 ACL `public-read` can be read without a token. */
  readonly objectAcls?: boolean;
  /** Origins of the pages that may use the bucket. Default: any. */
  readonly corsOrigins?: readonly string[];
  /** The sizes that anonymous callers and share links may ask for: `400` allows that width, height or square, `"400x300"` that box. */
  readonly imageSizes?: readonly (number | string)[];
  readonly allow?: readonly Rule[];
  readonly grants?: GrantsConfig;
  /** Keeps every overwritten and deleted object. Once on, it can only be suspended. */
  readonly versioning?: boolean | "suspended";
  /** Versioning that keeps old versions for this long, such as `"30d"`. */
  readonly trash?: string;
  /** Object Lock. It implies versioning, and cannot be removed. */
  readonly lock?: LockConfig;
  /** Up to 1,000 rules. */
  readonly expire?: readonly ExpiryRule[];
}

/** A bucket of the cluster. */
export interface BucketInfo {
  readonly name: string;
  /** Its settings as they were stored: TOML, or JSON with snake_case names. `configure` accepts either. */
  readonly config: string;
  /** Null: it was never created, and exists because it holds objects. */
  readonly created: Date | null;
  /** True if only a mirror writes to the bucket. Absent otherwise, and from nodes older than 0.4. */
  readonly standby?: boolean;
}

/** What new settings did, in sentences for people. Both lists are empty from nodes older than 0.2, and may be after a retry. */
export interface BucketChange {
  /** One for each setting or rule that differs. */
  readonly changes: readonly string[];
  /** Settings that are valid, but probably not what was meant. */
  readonly warnings: readonly string[];
}

/** A {@link BucketChange} that is also assignable to `void`. */
// biome-ignore lint/suspicious/noConfusingVoidType: callers written for 0.1 use the result as a Promise<void>.
export type BucketResult = BucketChange & void;

/** Bucket administration. A secured cluster requires an admin key. A `config` string is TOML. */
export interface Buckets {
  list(options?: CallOptions): Promise<BucketInfo[]>;
  /** Rejects with `ConditionFailedError` if the bucket was created before. */
  create(name: string, config?: BucketConfig | string, options?: CallOptions): Promise<BucketResult>;
  /** Replaces all settings, and creates the bucket if necessary. */
  configure(name: string, config: BucketConfig | string, options?: CallOptions): Promise<BucketResult>;
  /** Rejects with `InvalidError` while the bucket holds an object or an old version. */
  delete(name: string, options?: CallOptions): Promise<void>;
}
