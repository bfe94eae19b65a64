/** The order of files and folders. */

import type { ObjectInfo } from "holdfast";

import { nameOf } from "../paths.js";

export const COLUMNS = { name: "Name", modified: "Modified", size: "Size" };

export type Column = keyof typeof COLUMNS;

export interface Order {
  readonly column: Column;
  readonly isDescending: boolean;
}

/** Compares digits as numbers, so "Week 2" comes before "Week 10". Nodes list keys by their bytes. */
const NATURAL = new Intl.Collator(undefined, { numeric: true });

export function byName(a: string, b: string): number {
  return NATURAL.compare(nameOf(a), nameOf(b));
}

/** Names begin with A, dates with the newest, and sizes with the largest. */
export function orderBy(column: Column): Order {
  return { column, isDescending: column !== "name" };
}

export function reversed(order: Order): Order {
  return { ...order, isDescending: !order.isDescending };
}

/** A listing tells no size or date of a folder, so folders always go by name. */
export function sortedFolders(folders: readonly string[], { column, isDescending }: Order): string[] {
  const sorted = [...folders].sort(byName);
  return column === "name" && isDescending ? sorted.reverse() : sorted;
}

export function sortedFiles(files: readonly ObjectInfo[], { column, isDescending }: Order): ObjectInfo[] {
  const sign = isDescending ? -1 : 1;
  return [...files].sort((a, b) => sign * compare(column, a, b) || byName(a.key, b.key));
}

function compare(column: Column, a: ObjectInfo, b: ObjectInfo): number {
  switch (column) {
    case "name":
      return byName(a.key, b.key);
    case "modified":
      return a.modified.getTime() - b.modified.getTime();
    case "size":
      return a.size - b.size;
  }
}
