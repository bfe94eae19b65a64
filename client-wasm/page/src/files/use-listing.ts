import type { Store } from "holdfast";
import { useEffect, useMemo, useState, useSyncExternalStore } from "react";
import { useSession } from "../session/session.js";
import type { Entry } from "./entry.js";

/** Each search starts a listing, so typing is debounced. */
const SEARCH_DELAY_MS = 200;

/** The live contents of a folder whose names begin with `search`, folders first. */
export function useListing(store: Store, prefix: string, search: string) {
  const { onError } = useSession();
  const [listed, setListed] = useState(prefix);
  useEffect(() => {
    const timer = setTimeout(() => setListed(prefix + search), SEARCH_DELAY_MS);
    return () => clearTimeout(timer);
  }, [prefix, search]);
  const watch = useMemo(() => store.watch(listed, { delimiter: "/" }), [store, listed]);
  const snapshot = useSyncExternalStore(watch.subscribe, watch.getSnapshot);
  const { objects, prefixes, status, error } = snapshot;
  const entries = useMemo(() => ([] as Entry[]).concat(prefixes, objects), [prefixes, objects]);
  useEffect(() => {
    if (status === "error") onError(error);
  }, [status, error, onError]);
  // A new subscription retries a failed watch.
  const retry = () => watch.subscribe(() => undefined)();
  return { ...snapshot, listed, entries, retry };
}

export type Listing = ReturnType<typeof useListing>;
