/** Public types for tokens, signed URLs, usage and buckets. */

import type { CallOptions, UrlOptions } from "./types.js";
import type { Duration } from "./url-types.js";

/**
 * A JWT, an access key or a signed URL's token; or a function that returns one, or nothing for an anonymous request.
 * `refresh` is true when a node has refused the previous result.
 */
export type TokenSource =
  | string
  | ((request: { readonly refresh: boolean }) => string | null | undefined | Promise<string | null | undefined>);

/** An action that a rule can allow. `create` writes a new key, `replace` an existing one, and `share` makes a share link. */
export type Verb = "read" | "list" | "create" | "replace" | "delete" | "share";

/** Options of `signedUrl`. The signature covers the version and the image options. */
export interface SignedUrlOptions extends CallOptions, UrlOptions {
  /** From one second to seven days; rounded up to seconds. Default: one hour. */
  readonly expiresIn?: Duration;
  /** Default: `["read"]`. Nodes refuse `share`. */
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
  /** What counts towards a quota: each object as at least 1 KiB, plus `uploadBytes`. */
  readonly chargedBytes: number;
  /** Of unfinished uploads. The parts of S3 multipart uploads count only for the whole bucket. */
  readonly uploadBytes: number;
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

/** A bucket's settings. */
export interface BucketConfig extends WriteLimits {
  /** Objects can be read without a token. */
  readonly publicRead?: boolean;
  /** Origins of the pages that may use the bucket. Default: any. */
  readonly corsOrigins?: readonly string[];
  /** The sizes that anonymous callers and share links may ask for: `400` allows that width, height or square, `"400x300"` that box. */
  readonly imageSizes?: readonly (number | string)[];
  readonly allow?: readonly Rule[];
}

/** A bucket of the cluster. */
export interface BucketInfo {
  readonly name: string;
  /** Its settings as they were stored: TOML, or JSON with snake_case names. `configure` accepts either. */
  readonly config: string;
  /** Null: it was never created, and exists because it holds objects. */
  readonly created: Date | null;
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
  /** Rejects with `InvalidError` while the bucket holds an object. */
  delete(name: string, options?: CallOptions): Promise<void>;
}
