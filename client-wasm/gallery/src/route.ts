/** The page's place is in the URL's fragment, which reaches no server. That keeps invitations out of logs. */

import { useSyncExternalStore } from "react";

export interface Route {
  readonly view?: "recent" | "shared" | "trash";
  readonly folder?: string;
  /** The id of the grant that opens the folder. */
  readonly grant?: string;
  readonly invitation?: string;
}

export function hrefOf(route: Route): string {
  return `#${new URLSearchParams({ ...route })}`;
}

export function useRoute(): Route {
  return Object.fromEntries(new URLSearchParams(useSyncExternalStore(subscribe, () => location.hash.slice(1))));
}

function subscribe(listener: () => void): () => void {
  addEventListener("hashchange", listener);
  return () => removeEventListener("hashchange", listener);
}
