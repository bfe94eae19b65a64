/** The trash as a user thinks of it. Nodes list deleted keys, and this joins those of a deleted folder into one item. */

import type { Deletion } from "./deletions.ts";
import { covers, isFolder } from "./paths.ts";

/** A file's deletion can be dated this long before its folder's, because keys are deleted in parallel and on several nodes. */
const CLOCK_SKEW_MS = 1_000;
/** The longest pause within one folder's deletion. It allows for a wait at the rate limit between two pages of keys. */
const PAUSE_MS_MAX = 5_000;

type Dated = Pick<Deletion, "key" | "modified" | "deleted">;

export interface TrashItem<Entry extends Dated = Deletion> {
  /** A file, or the empty object that stands for a folder. */
  readonly head: Entry;
  /** The head, and everything that was deleted with it. No key occurs twice. */
  readonly entries: readonly Entry[];
}

/** The items, most recently deleted first. */
export function trashItems<Entry extends Dated>(entries: readonly Entry[]): TrashItem<Entry>[] {
  const sorted = [...entries].sort(byKeyAndTime);
  const joined = new Set<Entry>();
  const items: TrashItem<Entry>[] = [];
  for (const [index, head] of sorted.entries()) {
    if (joined.has(head)) continue;
    const candidates = entriesInside(sorted, index).filter((entry) => !joined.has(entry));
    const contents = deletedWith(head, candidates);
    for (const entry of contents) joined.add(entry);
    items.push({ head, entries: [head, ...contents] });
  }
  return items.sort((a, b) => byTime(b.head, a.head));
}

export function filesOf({ entries }: TrashItem): Deletion[] {
  return entries.filter(({ key }) => !isFolder(key));
}

/** A folder comes before its contents. */
function byKeyAndTime(a: Dated, b: Dated): number {
  if (a.key === b.key) return byTime(a, b);
  return a.key < b.key ? -1 : 1;
}

function byTime(a: Dated, b: Dated): number {
  return a.deleted.getTime() - b.deleted.getTime();
}

/** The entries inside the folder at `index` of a list that is sorted by key. A file has none. */
function entriesInside<Entry extends Dated>(sorted: readonly Entry[], index: number): Entry[] {
  const path = sorted[index]?.key ?? "";
  const inside: Entry[] = [];
  for (let next = index + 1; ; next++) {
    const entry = sorted[next];
    if (entry === undefined || !covers(path, entry.key)) return inside;
    if (entry.key !== path) inside.push(entry);
  }
}

/**
 * The candidates that a folder's deletion removed, by key. Nodes do not record that, so the times decide: a key existed when the
 * folder's own key was deleted, and followed it in one unbroken run of deletions. Any other key is an item of its own.
 */
function deletedWith<Entry extends Dated>(folder: Entry, candidates: readonly Entry[]): Entry[] {
  const startMs = folder.deleted.getTime();
  const existing = candidates.filter(({ modified, deleted }) => modified <= folder.deleted && deleted.getTime() >= startMs - CLOCK_SKEW_MS);
  const latestByKey = new Map<string, Entry>();
  let endMs = startMs;
  for (const entry of existing.sort(byTime)) {
    if (entry.deleted.getTime() > endMs + PAUSE_MS_MAX) break;
    endMs = Math.max(endMs, entry.deleted.getTime());
    latestByKey.set(entry.key, entry);
  }
  return [...latestByKey.values()].sort(byKeyAndTime);
}
