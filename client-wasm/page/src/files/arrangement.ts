/** Filters and sorts a folder's listing. Folders always come first. */

import type { ObjectInfo } from "holdfast";
import { type Entry, nameOf } from "./entry.js";

export const ORDERS = {
  name: "Name, ascending",
  "name-descending": "Name, descending",
  "modified-descending": "Newest first",
  modified: "Oldest first",
  "size-descending": "Largest first",
  size: "Smallest first",
};

export type Order = keyof typeof ORDERS;
export type SortColumn = "name" | "size" | "modified";

interface Contents {
  readonly prefixes: readonly string[];
  readonly objects: readonly ObjectInfo[];
}

/** Keeps the names that contain `text`, ignoring case and Unicode composition. */
export function filtered({ prefixes, objects }: Contents, text: string): Contents {
  if (text === "") return { prefixes, objects };
  const wanted = folded(text);
  const matches = (entry: Entry) => folded(nameOf(entry)).includes(wanted);
  return { prefixes: prefixes.filter(matches), objects: objects.filter(matches) };
}

/** The contents must be in name order, which is also the order among equals. */
export function sorted({ prefixes, objects }: Contents, order: Order): Entry[] {
  const join = (folders: readonly Entry[], files: readonly Entry[]) => folders.concat(files);
  if (order === "name") return join(prefixes, objects);
  if (order === "name-descending") return join([...prefixes].reverse(), [...objects].reverse());
  const sign = order.endsWith("-descending") ? -1 : 1;
  const rank = ({ size, modified }: ObjectInfo) => (order.startsWith("size") ? size : modified.getTime());
  const ranked = objects.map((info) => ({ info, rank: sign * rank(info) })).sort((a, b) => a.rank - b.rank);
  return join(prefixes, ranked.map(({ info }) => info));
}

export function directionOf(order: Order, column: SortColumn): "ascending" | "descending" | undefined {
  if (order === column) return "ascending";
  return order === `${column}-descending` ? "descending" : undefined;
}

/** A click on a heading reverses its order, or starts with A, the largest or the newest. */
export function orderAfterClick(order: Order, column: SortColumn): Order {
  const direction = directionOf(order, column);
  const descends = direction === undefined ? column !== "name" : direction === "ascending";
  return descends ? `${column}-descending` : column;
}

function folded(text: string): string {
  return text.normalize().toLowerCase();
}
