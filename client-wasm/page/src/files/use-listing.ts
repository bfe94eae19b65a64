import type { Store } from "holdfast";
import { useDeferredValue, useEffect, useMemo, useState, useSyncExternalStore } from "react";
import { useSession } from "../session/session.js";
import { filtered, type Order, sorted } from "./arrangement.js";

/** Each search by prefix starts a listing, so typing is debounced. */
const SEARCH_DELAY_MS = 200;

export interface Search {
  readonly text: string;
  /** `contains` filters the loaded listing. `prefix` asks the nodes, so it also works in a folder too large to load. */
  readonly match: "contains" | "prefix";
}

/** The live contents of a folder that match `search`. */
export function useListing(store: Store, prefix: string, search: Search, order: Order) {
  const { onError } = useSession();
  const [listed, setListed] = useState(prefix);
  const wanted = search.match === "prefix" ? prefix + search.text : prefix;
  useEffect(() => {
    const timer = setTimeout(() => setListed(wanted), SEARCH_DELAY_MS);
    return () => clearTimeout(timer);
  }, [wanted]);
  const watch = useMemo(() => store.watch(listed, { delimiter: "/" }), [store, listed]);
  const snapshot = useSyncExternalStore(watch.subscribe, watch.getSnapshot);
  const { objects, prefixes, status, error } = snapshot;
  const filter = useDeferredValue(search.match === "contains" ? search.text : "");
  const matches = useMemo(() => filtered({ prefixes, objects }, filter), [prefixes, objects, filter]);
  const entries = useMemo(() => sorted(matches, order), [matches, order]);
  useEffect(() => {
    if (status === "error") onError(error);
  }, [status, error, onError]);
  // A new subscription retries a failed watch.
  const retry = () => watch.subscribe(() => undefined)();
  return { ...snapshot, ...matches, listed, filter, entries, retry };
}

export type Listing = ReturnType<typeof useListing>;
