/** Reads, describes and ends the grants under a prefix. */

import { useQuery } from "@tanstack/react-query";
import type { Grant, Store } from "holdfast";
import { codeOf } from "../ui/errors.js";

export function useGrants(store: Store, prefix: string) {
  return useQuery({
    queryKey: ["grants", store.bucket, prefix],
    queryFn: ({ signal }) => store.grants.list(prefix, { signal }),
    gcTime: 0,
  });
}

/** Does nothing if the caller lacks `grant` there, or the cluster has no grants. */
export async function revokeGrantsUnder(store: Store, folder: string, signal: AbortSignal): Promise<void> {
  const grants = await store.grants
    .list(folder, { signal })
    .catch((error) => (codeOf(error) === "forbidden" || codeOf(error) === "invalid" ? [] : Promise.reject(error)));
  for (const { id } of grants) await store.grants.revoke(id, { signal });
}

export function recipientOf({ to, acceptedEmail }: Grant): string {
  if (to === null) return "Open invitation";
  if ("user" in to) return `User ${to.user}${acceptedEmail ? ` (${acceptedEmail})` : ""}`;
  return "email" in to ? to.email : `Group ${to.value} of ${to.claim}`;
}

export function reachOf({ path, pinned }: Grant): string {
  return path.endsWith("/") ? "Whole folder" : pinned ? "Shared content only" : "Any file of this name";
}
