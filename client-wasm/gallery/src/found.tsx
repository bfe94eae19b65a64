/** The newest files in a folder and below, optionally by name. The node scans for them, so the result is not live. */

import { useCallback } from "react";

import { Empty, Problem } from "./controls.js";
import { Grid } from "./grid.js";
import { isFolder, type Library } from "./library.js";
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
  return (
    <section aria-label="Results">
      <Grid library={library} folders={folders} files={value.objects.filter(({ key }) => !isFolder(key))} onChanged={refresh}>
        <Empty title="No files found" />
      </Grid>
      {value.objects.length === LIMIT && <p>Only the newest are shown.</p>}
      {!value.complete && <p>This folder is too large to search completely.</p>}
    </section>
  );
}
