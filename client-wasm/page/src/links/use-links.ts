import { useQuery } from "@tanstack/react-query";
import type { ImageOptions, ShareLink, Store } from "holdfast";

/** The share links under a prefix that the caller may see, newest first. */
export function useLinks(store: Store, prefix: string) {
  return useQuery({
    queryKey: ["links", store.bucket, prefix],
    queryFn: async ({ signal }) => (await store.shares.list(prefix, { signal })).sort(newestFirst),
    gcTime: 0,
  });
}

function newestFirst(a: ShareLink, b: ShareLink): number {
  return b.created.getTime() - a.created.getTime();
}

export function reachOf({ pinned, version, folder, lists, image }: ShareLink): string {
  if (folder) return `${image ? picturesOf(image) : "Whole folder"}, ${lists ? "with" : "without"} a list`;
  return pinned ? "Shared content only" : version ? "One version only" : "Any file of this name";
}

function picturesOf({ width, height }: ImageOptions): string {
  if (width && height) return `Pictures up to ${width} × ${height} pixels`;
  if (width || height) return `Pictures up to ${width ?? height} pixels ${width ? "wide" : "high"}`;
  return "Converted pictures";
}
