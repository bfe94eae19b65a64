/** Routes live in the fragment, because every path of a node may be an S3 bucket: `#/view/bucket?prefix=…`. */

import { useSyncExternalStore } from "react";

export type View = "files" | "trash" | "links" | "grants" | "websites" | "keys" | "issuers" | "rules" | "quotas" | "uploads" | "webhooks" | "cluster";

export function hrefOf(view: View, bucket = "", prefix = ""): string {
  const query = prefix && `?prefix=${encodeURIComponent(prefix).replaceAll("%2F", "/")}`;
  return `#/${view}${bucket && `/${encodeURIComponent(bucket)}`}${query}`;
}

export function hookHref(name: string): string {
  return `${hrefOf("webhooks")}?hook=${encodeURIComponent(name)}`;
}

export function navigate(view: View, bucket = "", prefix = ""): void {
  location.hash = hrefOf(view, bucket, prefix);
}

export function useRoute(): { view: string; bucket: string; prefix: string; hook: string } {
  const hash = useSyncExternalStore(subscribe, () => location.hash);
  const [, view = "", bucket = "", query] = /^#\/([^/?]*)\/?([^/?]*)\/?(\?.*)?/.exec(hash) ?? [];
  const params = new URLSearchParams(query);
  return { view, bucket, prefix: params.get("prefix") ?? "", hook: params.get("hook") ?? "" };
}

function subscribe(listener: () => void): () => void {
  addEventListener("hashchange", listener);
  return () => removeEventListener("hashchange", listener);
}
