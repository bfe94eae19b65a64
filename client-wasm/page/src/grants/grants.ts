/** Reads and describes the grants under a prefix. */

import { useQuery } from "@tanstack/react-query";
import type { Grant, Store } from "holdfast";

export function useGrants(store: Store, prefix: string) {
  return useQuery({
    queryKey: ["grants", store.bucket, prefix],
    queryFn: ({ signal }) => store.grants.list(prefix, { signal }),
    gcTime: 0,
  });
}

export function recipientOf({ to, acceptedEmail }: Grant): string {
  if (to === null) return "Open invitation";
  if ("user" in to) return `User ${to.user}${acceptedEmail ? ` (${acceptedEmail})` : ""}`;
  return "email" in to ? to.email : `Group ${to.value} of ${to.claim}`;
}

export function reachOf({ path, pinned }: Grant): string {
  return path.endsWith("/") ? "Whole folder" : pinned ? "Shared content only" : "Any file of this name";
}
