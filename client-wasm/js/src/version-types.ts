/** Public types for old versions, the trash and locks. */

import type { StoreError } from "./errors.js";
import type { CallOptions, ConditionOptions, GetOptions, Listing, ListOptions, ListPage, ObjectInfo, ObjectResponse } from "./types.js";

/** Until its date, a version cannot be removed. An admin key may bypass `governance`; nobody can bypass `compliance`. */
export interface Retention {
  readonly mode: "governance" | "compliance";
  readonly until: Date;
}

/** What every version has. */
export interface VersionState {
  /** Names the version in the calls of {@link Versions}. Not the same as `version`, which conditions compare. */
  readonly versionId: string;
  /** It is the key's newest version. */
  readonly current: boolean;
  readonly retention: Retention | undefined;
  readonly legalHold: boolean;
  /** Its contents were given up with lost nodes. Of the object's fields only `key` means anything, and it can only be purged. */
  readonly lost: boolean;
}

/** A version that was put. */
export interface ObjectVersion extends ObjectInfo, VersionState {
  readonly deleteMarker: false;
}

/** A version that records a delete. */
export interface DeleteMarker extends Pick<ObjectInfo, "key" | "version" | "modified">, VersionState {
  readonly deleteMarker: true;
}

/** Check `deleteMarker` before reading the object's fields. */
export type VersionInfo = ObjectVersion | DeleteMarker;

/** A deleted object, as `undelete` would bring it back. */
export interface TrashEntry extends ObjectVersion {
  readonly deleted: Date;
  /** When expiry may remove it. Null: no rule does. */
  readonly keptUntil: Date | null;
}

/** A page of the trash. It may be empty although more follow. */
export interface TrashPage extends ListPage<TrashEntry> {
  /** The bucket's. Only while it is `enabled` can every delete be undone. */
  readonly versioning: "off" | "enabled" | "suspended" | undefined;
}

/** Options of `versions.restore`. The condition is about the key's current object. */
export interface RestoreOptions extends CallOptions, ConditionOptions {}

/** Options of a purge. */
export interface PurgeOptions extends CallOptions {
  /** Ignores governance retention. Needs an admin key. */
  readonly bypassGovernance?: boolean;
}

/** Options of `versions.setLock`, with at least one of `retention` and `legalHold`. An omitted one stays. */
export interface LockOptions extends PurgeOptions {
  /** Default: the current version. */
  readonly versionId?: string;
  /** Null removes it. Removing or shortening governance retention needs `bypassGovernance`. */
  readonly retention?: Retention | null;
  /** Releasing a hold needs an admin key. */
  readonly legalHold?: boolean;
}

/** What a rewind does with a key that differs from its earlier state. */
export type RewindChange =
  | { readonly key: string; readonly action: "restore"; readonly versionId: string }
  /** `delete`: it did not exist then. `gone`: its version of that time is no longer kept, so it stays as it is. */
  | { readonly key: string; readonly action: "delete" | "gone" }
  | { readonly key: string; readonly action: "fail"; readonly error: StoreError };

/** Numbers of keys. Those that a lost response reported count as `unchanged`. */
export interface RewindResult {
  readonly restored: number;
  readonly deleted: number;
  readonly unchanged: number;
  readonly gone: number;
  readonly failed: number;
  /** By the cluster's clock. Rewinding to it undoes this rewind. */
  readonly began: Date;
}

/** Options of `versions.rewind`. The timeout applies to each page of keys. */
export interface RewindOptions extends CallOptions {
  /** Only reports the changes. */
  readonly dryRun?: boolean;
  readonly onChange?: (change: RewindChange) => void;
  /** Called before anything changes, and after each page of keys. */
  readonly onProgress?: (soFar: RewindResult) => void;
}

/** Options of `trash.empty`. The timeout applies to each page of keys. */
export interface EmptyTrashOptions extends PurgeOptions {
  /** Allows the empty prefix, which empties the whole bucket's trash. */
  readonly all?: boolean;
  /** Only counts the keys, including locked ones. */
  readonly dryRun?: boolean;
  /** Called after each page of keys, with the count so far. */
  readonly onProgress?: (progress: { readonly purged: number }) => void;
}

/** The versions that a bucket with `trash` or `versioning` keeps. Listing them and using old ones needs the verb `history`. */
export interface Versions {
  /** One key's versions, the newest first. */
  list(key: string, options?: Omit<ListOptions, "delimiter">): Listing<VersionInfo>;
  /** The versions of all keys that begin with `prefix`: by key, and the newest first. */
  listAll(prefix?: string, options?: ListOptions): Listing<VersionInfo>;
  /** Reads a version as `store.get` reads the current one. */
  get(key: string, versionId: string, options?: GetOptions): Promise<ObjectResponse>;
  /** Writes a version again, as the newest one. The bytes stay on the nodes. */
  restore(key: string, versionId: string, options?: RestoreOptions): Promise<ObjectInfo>;
  /** Removes one version for good. If it was the current one, the next older becomes current. Needs the verb `purge`. */
  purge(key: string, versionId: string, options?: PurgeOptions): Promise<void>;
  /** Changes a version's retention or legal hold, in a bucket with `lock`. Needs an access key. */
  setLock(key: string, options: LockOptions): Promise<VersionInfo>;
  /**
   * Puts the keys that begin with `prefix` back as they were at `time`, by adding versions and delete markers. A refused key
   * counts as `failed`, and the others go on. Not atomic: after an error, call it again.
   */
  rewind(prefix: string, time: Date, options?: RewindOptions): Promise<RewindResult>;
}

/** The deleted objects of a bucket with `trash` or `versioning`. */
export interface Trash {
  /** Needs the verbs `list` and `history`. */
  list(prefix?: string, options?: ListOptions): Listing<TrashEntry, TrashPage>;
  /** Brings a deleted object back. Rejects with `ConditionFailedError` if the key has an object, and `NotFoundError` if none is kept. */
  undelete(key: string, options?: CallOptions): Promise<ObjectInfo>;
  /** Removes all of a key's versions for good, except a current object, and counts them. Needs the verb `purge`. */
  purge(key: string, options?: PurgeOptions): Promise<number>;
  /**
   * Purges each deleted key that begins with `prefix`, and counts the keys. It passes over locked and forbidden keys, and then
   * rejects with the first `ForbiddenError`. Not atomic: after an error, call it again.
   */
  empty(prefix: string, options?: EmptyTrashOptions): Promise<number>;
}
