/** `useListing`: a watch, sorted. */

import { useCallback, useMemo } from "react";

import type { BaseStore } from "../store.js";
import type { ObjectInfo } from "../types.js";
import type { WatchSnapshot } from "../watch-types.js";
import type { ListingSort, UseListingOptions } from "./types.js";
import { useInitial } from "./use-initial.js";
import { useSource } from "./use-source.js";

type Comparator = (a: ObjectInfo, b: ObjectInfo) => number;

const LOADING: WatchSnapshot = { status: "loading", objects: [], prefixes: [], error: undefined };
const DENIED = { objects: [], prefixes: [] };
const ORDERS = new Map<ListingSort, Comparator>([
  ["newest", (a, b) => b.modified.getTime() - a.modified.getTime()],
  ["oldest", (a, b) => a.modified.getTime() - b.modified.getTime()],
  ["largest", (a, b) => b.size - a.size],
  ["smallest", (a, b) => a.size - b.size],
]);

/** A live listing of the keys that begin with `prefix`. Unchanged objects keep their identity. */
export function useListing(store: BaseStore, prefix = "", { sort = "key", delimiter, initial }: UseListingOptions = {}): WatchSnapshot {
  const open = useCallback(() => store.watch(prefix, delimiter === undefined ? {} : { delimiter }), [store, prefix, delimiter]);
  const snapshot = useInitial(store, prefix, { initial, delimiter }, useSource(store, LOADING, open));
  const objects = useMemo(() => sorted(snapshot.objects, sort), [snapshot.objects, sort]);
  return useMemo(() => ({ ...snapshot, ...(snapshot.error?.code === "forbidden" ? DENIED : { objects }) }), [snapshot, objects]);
}

/** `objects` are in key order, which the stable sort keeps among equals. */
function sorted(objects: readonly ObjectInfo[], sort: ListingSort): readonly ObjectInfo[] {
  if (sort === "key") {
    return objects;
  }
  const comparator = typeof sort === "function" ? sort : ORDERS.get(sort);
  if (comparator === undefined) {
    throw new TypeError(`useListing: sort must be key, ${[...ORDERS.keys()].join(", ")} or a function, not ${JSON.stringify(sort)}`);
  }
  return Object.freeze([...objects].sort(comparator));
}
