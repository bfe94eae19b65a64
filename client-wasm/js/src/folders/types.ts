/** What `holdfast/folders` takes and returns. */

import type { Grant } from "../grant-types.js";
import type { ObjectInfo } from "../types.js";

/** Options of `zipEntries`. */
export interface ZipEntriesOptions {
  /** A selection within the folder: objects, and the full prefixes of subfolders. Default: everything. */
  readonly only?: readonly (ObjectInfo | string)[] | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Options of `zip`. */
export interface ZipOptions extends ZipEntriesOptions {
  /** Called with the bytes read and the entries finished so far. If it throws, the stream fails. */
  readonly onProgress?: ((progress: { readonly loaded: number; readonly files: number }) => void) | undefined;
}

/** An object, and its place in an archive. */
export interface ZipEntry {
  readonly object: ObjectInfo;
  /** Relative to the folder, and safe to extract. An empty folder's ends in a slash. */
  readonly path: string;
}

/** Options of `renamePrefix`. */
export interface RenamePrefixOptions {
  /** Called before the first change, and after each file. */
  readonly onProgress?: ((progress: { readonly moved: number; readonly total: number }) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** What one call of `renamePrefix` did. */
export interface RenamePrefixResult {
  readonly moved: number;
  /** Files that were written to the old folder meanwhile. Another call moves them. */
  readonly remaining: number;
  /** The grants and invitations that were revoked without a successor. */
  readonly endedGrants: readonly Grant[];
}
