/** Public types for pictures, signers and share links. */

import type { StoreError } from "./errors.js";
import type { CallOptions, UrlOptions } from "./types.js";

/** Milliseconds, or a number with the unit `ms`, `s`, `m`, `h` or `d`, such as `"90s"` or `"7d"`. */
export type Duration = number | string;

/** Makes a node resize or convert a JPEG, PNG, WebP, GIF or HEIC. Nothing is enlarged. */
export interface ImageOptions {
  /** Pixels, from 1 to 4,096. Without `height` the aspect ratio is kept. */
  readonly width?: number | undefined;
  /** Pixels, from 1 to 4,096. Without `width` the aspect ratio is kept. */
  readonly height?: number | undefined;
  /** With both dimensions: `cover` (the default) crops the centre, and `contain` fits the picture inside. */
  readonly fit?: "cover" | "contain" | undefined;
  /** From 1 to 100. Default: 80. */
  readonly quality?: number | undefined;
  /** `auto` is WebP for browsers that accept it. Default: the source's format, but PNG for a GIF and JPEG for a HEIC. */
  readonly format?: "jpeg" | "png" | "webp" | "auto" | undefined;
}

/** A key, or one version of it. An `ObjectInfo` will do, and its URL is cached without revalidation. */
export type ObjectRef = string | { readonly key: string; readonly version: string };

/** Options of `signer`. `signal` aborts only the first request; `timeout` also applies to each renewal. */
export interface SignerOptions extends CallOptions {
  /** Its URLs last at least this long: from one second to seven days. Default, and the most through a grant: one hour. */
  readonly expiresIn?: Duration | undefined;
  /**
   * Its URLs stay the same for this long, and last up to this much longer. Default: a day, or a shorter `expiresIn` if given.
   * Through a grant, at most 15 minutes.
   */
  readonly window?: Duration | undefined;
}

/** Makes URLs that read objects under one prefix, without a request. It belongs to the user who made it. */
export interface Signer {
  readonly prefix: string;
  /** When the URLs that it makes now stop working. */
  readonly expires: Date;
  /** Why the last renewal failed. After `closed` or `user-changed` there is no other. */
  readonly error: StoreError | undefined;
  /** A URL that opens only this object, version and image options. Throws `InvalidError` for a key outside the prefix. */
  url(object: ObjectRef, options?: UrlOptions): string;
  /** The value of `<img srcset>`. `format` defaults to `auto`. With `width` and `height`, each candidate has their aspect ratio. */
  srcset(object: ObjectRef, widths: readonly number[], options?: UrlOptions): string;
  /** A URL that ends with `/`, and opens every key in the folder when the rest of the key is appended. It does not list. */
  folderUrl(folder: string): string;
  /**
   * While it has a subscriber, the signer renews itself. `listener` is called when its URLs have changed, and when another
   * user's sign-in has ended the renewals. Returns the function that unsubscribes.
   */
  subscribe(listener: () => void): () => void;
  /** Asks for the current signing key. The URLs change only if a new window has begun. */
  renew(): Promise<void>;
}

/** A URL that reads one object or folder until it expires or is revoked. The package returns an {@link IssuedShareLink}. */
export interface ShareLink {
  /** For `revoke`. It is not secret. */
  readonly id: string;
  readonly key: string;
  /** The only version that it reads. Undefined: it is pinned, or follows the key. */
  readonly version: string | undefined;
  /** It reads the key only while that has the bytes that were shared. */
  readonly pinned?: boolean;
  /** `key` is a prefix, and `url` ends with `/`. */
  readonly folder?: boolean;
  /** A folder's URL gives a listing. */
  readonly lists?: boolean;
  /** The only variant of a picture that it reads. Absent: it reads originals. */
  readonly image?: ImageOptions;
  /** Empty for another user's link from `listAll`. */
  readonly url: string;
  /** `user:ISSUER:SUBJECT`, `key:ID` or `root`. Undefined on an open cluster. */
  readonly creator: string | undefined;
  readonly created: Date;
  /** Null: never. */
  readonly expires: Date | null;
}

/** A link that was created or listed. It has every field. */
export interface IssuedShareLink extends ShareLink {
  readonly pinned: boolean;
  readonly folder: boolean;
  readonly lists: boolean;
}

/** Options of `shares.create`. With image options the link reads only that variant. */
export interface ShareOptions extends CallOptions, ImageOptions {
  /** A version or ETag: a key's link reads only that. With an object, it replaces the object's own version. */
  readonly version?: string | null | undefined;
  /** From one second to ten years. Default: until it is revoked. */
  readonly expiresIn?: Duration | undefined;
}

/** Options of `shares.createFolder`. With image options the link reads only that variant of each picture, and no other files. */
export interface FolderShareOptions extends CallOptions, ImageOptions, Pick<ShareOptions, "expiresIn"> {
  /** The link also lists the folder: as HTML for browsers, otherwise as JSON. Needs the verb `list`. */
  readonly list?: boolean | undefined;
}

/** The share links of a bucket. */
export interface Shares {
  /**
   * An object's link is pinned to its bytes. A key's link reads whatever is stored there later, even another user's file.
   * Needs the verbs `read` and `share` on the key. Rejects with `NotFoundError` if there is no such object or version.
   */
  create(object: ObjectRef, options?: ShareOptions): Promise<IssuedShareLink>;
  /** A link to everything under `prefix`, which ends with `/`, including later uploads. Append the rest of a key to its URL. */
  createFolder(prefix: string, options?: FolderShareOptions): Promise<IssuedShareLink>;
  /** The caller's own links to keys that begin with `prefix`, newest first. An admin key gets everybody's. */
  list(prefix?: string, options?: CallOptions): Promise<IssuedShareLink[]>;
  /** Everybody's links, newest first. Needs `grant` on the prefix. Those of others can be revoked, but have no URL. */
  listAll(prefix?: string, options?: CallOptions): Promise<IssuedShareLink[]>;
  /** False if there was no such link, perhaps because an earlier attempt of this call revoked it. */
  revoke(id: string, options?: CallOptions): Promise<boolean>;
}
