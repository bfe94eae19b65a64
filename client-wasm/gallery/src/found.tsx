/** The newest files in a folder and below, optionally by name. The node scans for them, so the result is not live. */

import { Clock, SearchX } from "lucide-react";
import { useCallback } from "react";

import { Empty, Problem } from "./controls.js";
import type { Library } from "./library.js";
import { Items } from "./listing/items.js";
import { orderBy } from "./listing/order.js";
import { isFolder } from "./paths.js";
import { useFetched } from "./use-async.js";

const LIMIT = 50;
/** Each search scans the folder, so it waits for a pause in typing. */
const DEBOUNCE_MS = 250;

export function Found({ library, folder, name }: { library: Library; folder: string; name: string }) {
  const { store } = library;
  const find = useCallback((signal: AbortSignal) => store.find(folder, { sort: "newest", limit: LIMIT, name, signal }), [store, folder, name]);
  const { value, error, refresh } = useFetched(find, name ? DEBOUNCE_MS : 0);
  if (value === undefined) return <Problem error={error} />;
  const folders = name ? value.objects.map(({ key }) => key).filter(isFolder) : [];
  const files = value.objects.filter(({ key }) => !isFolder(key));
  return (
    <section aria-label="Results">
      <Items library={library} folders={folders} files={files} order={name ? undefined : orderBy("modified")} onChanged={refresh}>
        {name
          ? <Empty icon={SearchX} title="No files found">The search covers the names in this folder and below.</Empty>
          : <Empty icon={Clock} title="No files yet">The files that you add or change appear here.</Empty>}
      </Items>
      {value.objects.length === LIMIT && <p>Only the newest are shown.</p>}
      {!value.complete && <p>This folder is too large to search completely.</p>}
    </section>
  );
}
