/** The types of `store.watch`. */

import type { StoreError } from "./errors.js";
import type { ListPage, ObjectInfo } from "./types.js";

/** @internal As a key of the options: the listing stays empty, and every change gives a new snapshot. `holdfast/react` is another bundle. */
export const UNLISTED = Symbol.for("holdfast.unlisted");

/** Options of a watch. */
export interface WatchOptions {
  /** Keys that contain it after the prefix are rolled up. */
  readonly delimiter?: string;
  /** Ends its subscriptions, and rejects its iterators with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** A live listing. It connects while it has a subscriber or an iterator. Its functions are bound and never change. */
export interface Watch extends AsyncIterable<WatchUpdate> {
  /** Calls `listener` whenever the snapshot changes, until the returned function is called. Retries a failed watch. */
  readonly subscribe: (listener: () => void) => () => void;
  /** The same object until something changes. */
  readonly getSnapshot: () => WatchSnapshot;
  /** Always empty and `loading`, for server rendering and hydration. */
  readonly getServerSnapshot: () => WatchSnapshot;
}

/** An immutable listing in the order of the keys' UTF-8 bytes. Unchanged objects and arrays keep their identity. */
export interface WatchSnapshot extends ListPage {
  /** `loading`: incomplete so far. `reconnecting`: possibly stale. `error`: stopped, with the last known listing. */
  readonly status: "loading" | "live" | "reconnecting" | "error";
  /** Why it has stopped or, while `loading` or `reconnecting`, why it is retrying. */
  readonly error: StoreError | undefined;
}

/** A complete listing. */
export interface WatchUpdate extends ListPage {
  /** The difference from the iterator's previous update; for the first, from an empty listing. */
  readonly changes: readonly WatchChange[];
}

/** An object was written or deleted, or a common prefix appeared or disappeared. */
export type WatchChange =
  | { readonly type: "put"; readonly key: string; readonly info: ObjectInfo }
  | { readonly type: "delete"; readonly key: string }
  | { readonly type: "prefix" | "prefix-gone"; readonly key: string };
