/** Shows a server's listing until the live one is complete, and never to the next user. */

import { useCallback, useEffect, useMemo, useSyncExternalStore } from "react";

import type { BaseStore } from "../store.js";
import type { ListPage } from "../types.js";
import type { WatchSnapshot } from "../watch-types.js";
import { sessionOf } from "./session.js";
import type { InitialListing, UseListingOptions } from "./types.js";

/** Listings that have been mounted. A later component may be another user's, with the same props. */
const mounted = new WeakSet<object>();

/** `live`, with the entries of `initial` while it loads for the first time. */
export function useInitial(store: BaseStore, prefix: string, { initial, delimiter }: UseListingOptions, live: WatchSnapshot): WatchSnapshot {
  const session = sessionOf(store);
  const subscribe = useCallback((listener: () => void) => {
    session.listeners.add(listener);
    return () => void session.listeners.delete(listener);
  }, [session]);
  // Undefined on the server and during hydration, which must agree.
  const data = useSyncExternalStore(subscribe, () => (initial ? session.data : undefined), () => undefined);
  // biome-ignore lint/correctness/useExhaustiveDependencies: it is read once for each folder, and belongs to the user of that moment.
  const first = useMemo(() => {
    const isUsable = initial && (data === undefined || !mounted.has(initial.objects));
    return isUsable ? { given: initial.objects, page: revived(initial, prefix), data: session.data, isOver: false } : undefined;
  }, [prefix, delimiter]);
  const isShown = first?.data === session.data && !first.isOver && live.status === "loading";
  useEffect(() => {
    if (first !== undefined) {
      mounted.add(first.given);
      first.isOver ||= !isShown;
    }
  }, [first, isShown]);
  return useMemo(() => (isShown ? { ...live, ...first.page } : live), [isShown, live, first]);
}

/** JSON turns dates into strings. */
function revived({ objects, prefixes = [] }: InitialListing, prefix: string): ListPage {
  if (!Array.isArray(objects) || !Array.isArray(prefixes) || objects.some((object) => typeof object?.key !== "string" || Number.isNaN(+new Date(object.modified)))) {
    throw new TypeError("useListing: initial must be { objects, prefixes }, such as the awaited result of listPage");
  }
  return {
    objects: Object.freeze(objects.filter(({ key }) => key.startsWith(prefix)).map((object) => ({ ...object, modified: new Date(object.modified) }))),
    prefixes: Object.freeze(prefixes.filter((each) => each.startsWith(prefix) && each !== prefix)),
  };
}
