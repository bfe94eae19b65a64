/** What `holdfast/folders` takes and returns. */

import type { Grant } from "../grant-types.js";
import type { ObjectInfo } from "../types.js";
import type { IssuedShareLink } from "../url-types.js";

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
  /** Only checks the rename, and tells what it would move and end. */
  readonly dryRun?: boolean | undefined;
  /** Called before the first change, and after each file. */
  readonly onProgress?: ((progress: { readonly moved: number; readonly total: number }) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** What one call of `renamePrefix` did. The package returns a {@link RenamedPrefix}. */
export interface RenamePrefixResult {
  readonly moved: number;
  /** Files that were written to the old folder meanwhile. Another call moves them. */
  readonly remaining: number;
  /** The grants and invitations that ended because they could not move. */
  readonly endedGrants: readonly Grant[];
}

/** The sharing that a call has ended, or that a dry run would end. */
export interface EndedSharing {
  /** The grants and invitations that the caller may list. */
  readonly endedGrants: readonly Grant[];
  /** The links that the caller may list. */
  readonly endedLinks: readonly IssuedShareLink[];
  /** The number of further grants and links, which the caller may not list. */
  readonly endedHidden: number;
}

/** The result of `renamePrefix`, with all the sharing that could not move. */
export interface RenamedPrefix extends RenamePrefixResult, EndedSharing {}

/** Options of `unshare`. */
export interface UnshareOptions {
  /** Only tells what deleting the folder would end. */
  readonly dryRun?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The result of `unshare`. */
export interface Unshared extends EndedSharing {
  /**
   * The number of grants and links that stay while their files exist: the grant that the store uses, and those with files that the
   * caller may not delete. Unless it is 0, call again after deleting the files.
   */
  readonly kept: number;
}
