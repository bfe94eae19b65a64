/** The trash as a user thinks of it. Nodes list deleted keys, and this joins those of a deleted folder into one item. */

import type { TrashEntry } from "holdfast";

import { isFolder, parentOf, trailOf } from "./paths.js";

/** The times of two keys can be this far apart, even if they were deleted together. */
const CLOCK_SKEW_MS = 1_000;

type Deletion = Pick<TrashEntry, "key" | "deleted">;

export interface TrashItem<Entry extends Deletion = TrashEntry> {
  /** A file, or the empty object that stands for a folder. */
  readonly head: Entry;
  /** The head, and everything that was deleted with it. */
  readonly entries: readonly Entry[];
}

/** The items, most recently deleted first. `entries` must be in key order. */
export function trashItems<Entry extends Deletion>(root: string, entries: readonly Entry[]): TrashItem<Entry>[] {
  const items = new Map<string, { head: Entry; entries: Entry[] }>();
  for (const entry of entries) {
    const deletedFolders = trailOf(root, parentOf(entry.key)).flatMap((folder) => items.get(folder) ?? []);
    const folder = deletedFolders.find(({ head }) => wasDeletedWith(entry, head));
    if (folder === undefined) {
      items.set(entry.key, { head: entry, entries: [entry] });
    } else {
      folder.entries.push(entry);
    }
  }
  return [...items.values()].sort((a, b) => b.head.deleted.getTime() - a.head.deleted.getTime());
}

export function filesOf({ entries }: TrashItem): TrashEntry[] {
  return entries.filter(({ key }) => !isFolder(key));
}

/** A folder's own key is deleted first. So a file that went earlier was deleted by itself, and does not return with the folder. */
function wasDeletedWith(entry: Deletion, folder: Deletion): boolean {
  return entry.deleted.getTime() >= folder.deleted.getTime() - CLOCK_SKEW_MS;
}
