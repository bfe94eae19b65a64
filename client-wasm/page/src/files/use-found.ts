/** Searches a folder with its subfolders. Each search is a scan on the nodes, so the result is not live. */

import { useQuery } from "@tanstack/react-query";
import type { Store } from "holdfast";
import { useEffect } from "react";
import { useSession } from "../session/session.js";
import type { Order } from "./arrangement.js";

const MATCHES_MAX = 500;
const NONE: readonly never[] = [];

/** In the shape of a listing. Undefined without a `name`; the empty one matches every file. */
export function useFound(store: Store, prefix: string, name: string | undefined, order: Order) {
  const { queries } = useSession();
  const enabled = name !== undefined;
  const sort = order === "modified-descending" ? "newest" : "key";
  const { data, error, refetch } = useQuery({
    queryKey: ["found", store.bucket, prefix, name, sort],
    queryFn: async ({ signal }) => {
      const { objects, complete } = await store.find(prefix, { name: name ?? "", sort, limit: MATCHES_MAX + 1, signal });
      const notes = [
        objects.length > MATCHES_MAX && `Showing the ${MATCHES_MAX} ${sort === "key" ? "first matches by key" : "newest matches"}.`,
        !complete && "This folder is too large to search to its end. Search in a subfolder.",
      ];
      return { objects: objects.slice(0, MATCHES_MAX), note: notes.filter(Boolean).join(" ") };
    },
    enabled,
    gcTime: 0,
  });
  // The user's own renames, deletes and undos show at once.
  useEffect(() => {
    if (!enabled) return;
    return queries.getMutationCache().subscribe((event) => {
      if (event.type === "updated" && ["success", "error"].includes(event.action.type)) void refetch();
    });
  }, [queries, enabled, refetch]);
  if (!enabled) return undefined;
  const status = error ? "error" : data ? "found" : "loading";
  return { objects: NONE, prefixes: NONE, note: "", ...data, status, error, retry: () => void refetch() } as const;
}
