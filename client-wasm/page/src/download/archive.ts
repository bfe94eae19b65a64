/** Collects a selection into one uncompressed ZIP. The browser holds it until it is complete, hence the limits. */

import type { ObjectInfo, Store } from "holdfast";
import { zip, zipEntries } from "holdfast/folders";
import type { Entry } from "../files/entry.js";
import { isFolderMarker } from "../files/tally.js";
import { formatBytes, formatNumber } from "../ui/format.js";
import { BLOB_BYTES_MAX as BYTES_MAX, blobOf } from "./blob.js";

const FILES_MAX = 10_000;
export const LIMITS = `${formatNumber(FILES_MAX)} files and ${formatBytes(BYTES_MAX)}`;

export interface Plan {
  readonly folder: string;
  readonly members: readonly ObjectInfo[];
  readonly bytes: number;
  /** The number of files whose paths differ from their keys. */
  readonly renamed: number;
}

/** Lists the selected folders, and stops as soon as a limit is passed. Paths are relative to `folder`. */
export async function planArchive(store: Store, folder: string, entries: Entry[], signal: AbortSignal): Promise<Plan> {
  const members: ObjectInfo[] = [];
  let [bytes, renamed] = [0, 0];
  for await (const { object, path } of zipEntries(store, folder, { only: entries, signal })) {
    members.push(object);
    if (folder + path !== object.key && !isFolderMarker(object.key)) renamed++;
    bytes += object.size;
    if (members.length > FILES_MAX) throw tooLarge(`${formatNumber(FILES_MAX)} files`);
    if (bytes > BYTES_MAX) throw tooLarge(formatBytes(BYTES_MAX));
  }
  return { folder, members, bytes, renamed };
}

interface BuildOptions {
  signal: AbortSignal;
  onProgress(bytes: number): void;
}

export async function buildArchive(store: Store, plan: Plan, { signal, onProgress }: BuildOptions): Promise<Blob> {
  const count = ({ loaded }: { loaded: number }) => {
    // Files may have been replaced since they were listed.
    if (loaded > BYTES_MAX) throw tooLarge(formatBytes(BYTES_MAX));
    onProgress(loaded);
  };
  return blobOf(zip(store, plan.folder, { only: plan.members, signal, onProgress: count }));
}

function tooLarge(limit: string): Error {
  return new Error(`The selection has more than ${limit}. Select less, or use the command line or an S3 client.`);
}
