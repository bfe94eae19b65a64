/** A release's `_headers` or `_redirects`, as text. */

import { useQuery } from "@tanstack/react-query";
import type { Store } from "holdfast";
import { TextPreview } from "../files/preview.js";
import { ErrorNotice } from "../ui/states.js";
import { folderOf, type Release } from "./releases.js";

export function RuleFile({ store, release, name }: { store: Store; release: Release; name: "_headers" | "_redirects" }) {
  const key = folderOf(release) + name;
  const { data: info, error } = useQuery({
    queryKey: ["site", store.bucket, key],
    queryFn: async ({ signal }) => (await store.head(key, { signal })) ?? null,
    gcTime: 0,
  });
  if (info === undefined) return <ErrorNotice error={error} />;
  if (info === null || info.size === 0) {
    return (
      <p className="muted">
        The live release has {info === null ? "no" : "an empty"} <code>{name}</code>.
      </p>
    );
  }
  return (
    <details>
      <summary>
        The live release has <code>{name}</code>
      </summary>
      <TextPreview store={store} info={info} label={name} />
    </details>
  );
}
