/** Orders names as file managers do: `circle` before `Ultra`, and `2` before `10`. */

import type { Entry } from "./entry.js";

const collate = new Intl.Collator(undefined, { numeric: true }).compare;

/** Returns a function that sorts a listing. Collation is slow, so it places only the entries that its last call lacked. */
export function nameSorter<T extends Entry>(): (entries: readonly T[]) => readonly T[] {
  let last: readonly T[] = [];
  return (entries) => {
    const added = new Set(entries);
    const kept = last.filter((entry) => added.delete(entry));
    let from = 0;
    const merged: T[] = [];
    for (const entry of [...added].sort(compare)) {
      for (const to = placeOf(entry, kept, from); from < to; from++) merged.push(kept[from] as T);
      merged.push(entry);
    }
    last = merged.concat(kept.slice(from));
    return last;
  };
}

function placeOf(entry: Entry, sorted: readonly Entry[], from: number): number {
  let [low, high] = [from, sorted.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (compare(sorted[middle] as Entry, entry) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

function compare(a: Entry, b: Entry): number {
  return collate(textOf(a), textOf(b)) || (textOf(a) < textOf(b) ? -1 : 1);
}

/** A folder's slash would put `trip 2` before `trip`. */
function textOf(entry: Entry): string {
  return typeof entry === "string" ? entry.slice(0, -1) : entry.key;
}
