/** Collects a selection into one uncompressed ZIP. The browser holds it until it is complete, hence the limits. */

import { makeZip } from "client-zip";
import type { ObjectInfo, Store } from "holdfast";
import type { Entry } from "../files/entry.js";
import { formatBytes, formatNumber } from "../ui/format.js";
import { ArchiveNames } from "./archive-names.js";
import { BLOB_BYTES_MAX as BYTES_MAX, blobOf } from "./blob.js";

const FILES_MAX = 10_000;
export const LIMITS = `${formatNumber(FILES_MAX)} files and ${formatBytes(BYTES_MAX)}`;
/** Small files are fetched together, since one round trip for each would take minutes. */
const BATCH_FILES_MAX = 100;
const BATCH_BYTES_MAX = 1 << 20;

interface Member {
  readonly info: ObjectInfo;
  /** In the archive. An empty folder's ends in a slash. */
  readonly path: string;
}

export interface Plan {
  readonly members: readonly Member[];
  readonly bytes: number;
  /** The number of members whose paths differ from their keys. */
  readonly renamed: number;
}

/** Lists the selected folders, and stops as soon as a limit is passed. Paths are relative to `folder`. */
export async function planArchive(store: Store, folder: string, entries: Entry[], signal: AbortSignal): Promise<Plan> {
  const names = new ArchiveNames();
  const members: Member[] = [];
  let [bytes, renamed] = [0, 0];
  for (const entry of entries) {
    for await (const info of typeof entry === "string" ? store.list(entry, { signal }) : [entry]) {
      const key = info.key.slice(folder.length);
      const isFolderMarker = info.size === 0 && info.key.endsWith("/");
      const path = isFolderMarker ? names.folder(key) : names.file(key);
      if (path !== "") members.push({ info, path });
      if (path !== key) renamed++;
      bytes += info.size;
      if (members.length > FILES_MAX) throw tooLarge(`${formatNumber(FILES_MAX)} files`);
      if (bytes > BYTES_MAX) throw tooLarge(formatBytes(BYTES_MAX));
    }
  }
  return { members, bytes, renamed };
}

interface BuildOptions {
  signal: AbortSignal;
  onProgress(bytes: number): void;
}

/** Fails if any file cannot be read, so that no archive silently lacks one. */
export async function buildArchive(store: Store, plan: Plan, { signal, onProgress }: BuildOptions): Promise<Blob> {
  let loaded = 0;
  const counted = () =>
    new TransformStream<Uint8Array, Uint8Array>({
      transform(chunk, controller) {
        loaded += chunk.length;
        // Files may have been replaced since they were listed.
        if (loaded > BYTES_MAX) throw tooLarge(formatBytes(BYTES_MAX));
        onProgress(loaded);
        controller.enqueue(chunk);
      },
    });
  async function* inputs() {
    for (const batch of batchesOf(plan.members)) {
      const fetched = await Promise.all(
        batch.map(async ({ info, path }) => ({ path, response: await store.get(info.key, { signal }) })),
      );
      for (const { path: name, response } of fetched) {
        const lastModified = response.info.modified;
        if (name.endsWith("/")) yield { name, lastModified };
        else yield { name, lastModified, input: response.body?.pipeThrough(counted(), { signal }) ?? "" };
      }
    }
  }
  return blobOf(makeZip(inputs()));
}

function* batchesOf(members: readonly Member[]): Generator<Member[]> {
  let batch: Member[] = [];
  let bytes = 0;
  for (const member of members) {
    if (batch.length === BATCH_FILES_MAX || bytes + member.info.size > BATCH_BYTES_MAX) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(member);
    bytes += member.info.size;
  }
  yield batch;
}

function tooLarge(limit: string): Error {
  return new Error(`The selection has more than ${limit}. Select less, or use the command line or an S3 client.`);
}
