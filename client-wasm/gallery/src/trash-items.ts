/** The trash as a user thinks of it. Nodes list deleted keys, and this joins those of a deleted folder into one item. */

import type { Deletion } from "./deletions.js";
import { isFolder, parentOf, trailOf } from "./paths.js";

/** The times of two keys can be this far apart, even if they were deleted together. */
const CLOCK_SKEW_MS = 1_000;

type Dated = Pick<Deletion, "key" | "deleted" | "reused">;

export interface TrashItem<Entry extends Dated = Deletion> {
  /** A file, or the empty object that stands for a folder. */
  readonly head: Entry;
  /** The head, and everything that was deleted with it. No key occurs twice. */
  readonly entries: readonly Entry[];
}

/** The items, most recently deleted first. */
export function trashItems<Entry extends Dated>(root: string, entries: readonly Entry[]): TrashItem<Entry>[] {
  const itemsByKey = new Map<string, { head: Entry; entries: Entry[] }[]>();
  for (const entry of [...entries].sort(byKeyAndTime)) {
    const distanceTo = ({ head }: TrashItem<Entry>) => Math.abs(head.deleted.getTime() - entry.deleted.getTime());
    const deletedFolders = trailOf(root, parentOf(entry.key))
      .flatMap((path) => [...itemsByKey.get(path) ?? []].sort((a, b) => distanceTo(a) - distanceTo(b)));
    const folder = deletedFolders.find((item) => wasDeletedWith(entry, item.head) && item.entries.at(-1)?.key !== entry.key);
    if (folder === undefined) {
      itemsByKey.set(entry.key, [...itemsByKey.get(entry.key) ?? [], { head: entry, entries: [entry] }]);
    } else {
      folder.entries.push(entry);
    }
  }
  return [...itemsByKey.values()].flat().sort((a, b) => b.head.deleted.getTime() - a.head.deleted.getTime());
}

export function filesOf({ entries }: TrashItem): Deletion[] {
  return entries.filter(({ key }) => !isFolder(key));
}

/** A folder comes before its contents. */
function byKeyAndTime(a: Dated, b: Dated): number {
  if (a.key === b.key) return a.deleted.getTime() - b.deleted.getTime();
  return a.key < b.key ? -1 : 1;
}

/** A folder's own key is deleted first. So a file that went earlier was deleted by itself, and does not return with the folder. */
function wasDeletedWith(entry: Dated, folder: Dated): boolean {
  const isFromLaterFolder = folder.reused !== undefined && entry.deleted > folder.reused;
  return !isFromLaterFolder && entry.deleted.getTime() >= folder.deleted.getTime() - CLOCK_SKEW_MS;
}
