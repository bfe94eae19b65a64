import type { ObjectInfo, Store } from "holdfast";
import { useDeferredValue, useEffect, useMemo, useState, useSyncExternalStore } from "react";
import { useSession } from "../session/session.js";
import { filtered, type Order, sorted } from "./arrangement.js";
import { nameSorter } from "./name-order.js";
import { useFound } from "./use-found.js";

/** Each search on the nodes starts a listing or a scan, so typing is debounced. */
const SEARCH_DELAY_MS = 200;

export interface Search {
  readonly text: string;
  /** `contains` filters the loaded listing. The others ask the nodes, so they also work in a folder too large to load. */
  readonly match: "contains" | "prefix" | "subfolders";
}

/** The contents of a folder that match `search`. */
export function useListing(store: Store, prefix: string, search: Search, order: Order) {
  const { onError } = useSession();
  const [asked, setAsked] = useState(search);
  useEffect(() => {
    const timer = setTimeout(() => setAsked(search), SEARCH_DELAY_MS);
    return () => clearTimeout(timer);
  }, [search]);
  const listed = asked.match === "prefix" ? prefix + asked.text : prefix;
  const found = useFound(store, prefix, asked.match === "subfolders" ? asked.text : undefined, order);
  const watch = useMemo(() => store.watch(listed, { delimiter: "/" }), [store, listed]);
  const live = useSyncExternalStore(found ? subscribeToNothing : watch.subscribe, watch.getSnapshot);
  // A new subscription retries a failed watch.
  const snapshot = found ?? { ...live, note: "", retry: () => watch.subscribe(() => undefined)() };
  const { status, error } = snapshot;
  const [byName] = useState(() => ({ folders: nameSorter<string>(), files: nameSorter<ObjectInfo>() }));
  const prefixes = useMemo(() => byName.folders(snapshot.prefixes), [byName, snapshot.prefixes]);
  const objects = useMemo(() => byName.files(snapshot.objects), [byName, snapshot.objects]);
  const filter = useDeferredValue(search.match === "contains" ? search.text : "");
  const matches = useMemo(() => filtered({ prefixes, objects }, filter), [prefixes, objects, filter]);
  const entries = useMemo(() => sorted(matches, order), [matches, order]);
  useEffect(() => {
    if (status === "error") onError(error);
  }, [status, error, onError]);
  return { ...snapshot, ...matches, listed, filter, entries };
}

export type Listing = ReturnType<typeof useListing>;

function subscribeToNothing() {
  return () => undefined;
}
