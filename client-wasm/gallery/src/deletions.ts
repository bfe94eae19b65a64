/**
 * Reads deletions from the keys' histories. A name can be deleted, reused and deleted again, so one key can have several.
 * `store.trash` lists only a key's last deletion, and only while the name is unused.
 */

import type { CallOptions, DeleteMarker, ObjectVersion, Store, VersionInfo } from "holdfast";

import { isFolder } from "./paths.js";

/** Each listed entry counts towards the user's rate limit, by default 500 a second. A page stays well below that. */
const PAGE_SIZE = 200;

/** A file as it was when it was deleted. Its key and `versionId` identify the deletion. */
export interface Deletion extends ObjectVersion {
  readonly deleted: Date;
  readonly keptUntil?: Date | null;
  /** When another file took the name. */
  readonly reused?: Date;
}

/** The part of a key's history that belongs to one deletion. */
export interface DeletionRecord {
  readonly file: Deletion;
  /** S3 clients can add several markers in a row. */
  readonly markers: readonly DeleteMarker[];
  /** The versions that `file` replaced, newest first. */
  readonly earlier: ObjectVersion[];
}

/** The versions of each key, newest first. */
export type Histories = ReadonlyMap<string, readonly VersionInfo[]>;

interface ListRequest extends CallOptions {
  /** The most entries to read. */
  readonly limit?: number;
}

export interface DeletionList {
  readonly deletions: readonly Deletion[];
  readonly isComplete: boolean;
}

/** The last deletion of each name that is unused now. */
export async function listLastDeletions(store: Store, prefix: string, { limit = Infinity, ...call }: ListRequest = {}): Promise<DeletionList> {
  const { items, isComplete } = await readUpTo(store.trash.list(prefix, { ...call, pageSize: PAGE_SIZE }), limit);
  return { deletions: items, isComplete };
}

/** The deletions whose names were reused. Finding them reads the versions of all files, deleted or not. */
export async function listBuriedDeletions(store: Store, prefix: string, { limit = Infinity, ...call }: ListRequest = {}): Promise<DeletionList> {
  const { items, isComplete } = await readUpTo(store.versions.listAll(prefix, { ...call, pageSize: PAGE_SIZE }), limit);
  const deletions = [...byKey(items).values()].flatMap(recordsOf).map(({ file }) => file);
  return { deletions: deletions.filter(({ reused }) => reused !== undefined), isComplete };
}

/** The history of a file, or of each key in a folder. */
export async function historiesOf(store: Store, path: string): Promise<Histories> {
  if (!isFolder(path)) return new Map([[path, await historyOf(store, path)]]);
  return byKey((await readUpTo(store.versions.listAll(path, { pageSize: PAGE_SIZE }), Infinity)).items);
}

export async function historyOf(store: Store, key: string): Promise<VersionInfo[]> {
  return (await readUpTo(store.versions.list(key, { pageSize: PAGE_SIZE }), Infinity)).items;
}

/** The hash of a file, or of each file in a folder, by key. */
export async function hashesOf(store: Store, path: string): Promise<Map<string, string>> {
  const hashes = new Map<string, string>();
  for await (const object of isFolder(path) ? store.list(path) : [await store.head(path)]) {
    if (object !== null) hashes.set(object.key, object.hash);
  }
  return hashes;
}

/** Undefined if that version is not deleted: it was restored, was purged, or has expired. */
export function findRecord(history: readonly VersionInfo[] | undefined, versionId: string): DeletionRecord | undefined {
  return recordsOf(history ?? []).find(({ file }) => file.versionId === versionId);
}

/** Purges a deletion by its version ids, so that the key's other deletions and a concurrent upload are safe. */
export async function purgeRecord(store: Store, { file, markers, earlier }: DeletionRecord): Promise<void> {
  // Oldest first. Without its markers, a version that an interruption leaves behind would reappear.
  for (const { versionId } of [...markers, file, ...earlier].reverse()) {
    await store.versions.purge(file.key, versionId);
  }
}

function recordsOf(history: readonly VersionInfo[]): DeletionRecord[] {
  const records: DeletionRecord[] = [];
  let markers: DeleteMarker[] = [];
  let newer: ObjectVersion | undefined;
  for (const version of history) {
    if (version.deleteMarker) {
      markers.push(version);
      continue;
    }
    const firstMarker = markers.at(-1);
    if (firstMarker === undefined) {
      records.at(-1)?.earlier.push(version);
    } else {
      const file = { ...version, deleted: firstMarker.modified, ...(newer && { reused: newer.modified }) };
      records.push({ file, markers, earlier: [] });
    }
    markers = [];
    newer = version;
  }
  return records;
}

function byKey(versions: readonly VersionInfo[]): Histories {
  const histories = new Map<string, VersionInfo[]>();
  for (const version of versions) {
    const history = histories.get(version.key) ?? [];
    history.push(version);
    histories.set(version.key, history);
  }
  return histories;
}

async function readUpTo<Item>(listing: AsyncIterable<Item>, limit: number): Promise<{ items: Item[]; isComplete: boolean }> {
  const items: Item[] = [];
  for await (const item of listing) {
    if (items.length === limit) return { items, isComplete: false };
    items.push(item);
  }
  return { items, isComplete: true };
}
