/** One folder, live. It is the same component for the owner and through a grant. */

import { ForbiddenError } from "holdfast";
import { useConnection, useListing } from "holdfast/react";
import { useState } from "react";

import { Actions } from "./actions.js";
import { AddFiles } from "./add-files.js";
import { Empty, NoAccess, Problem } from "./controls.js";
import { Found } from "./found.js";
import { Grid } from "./grid.js";
import { folderHref, type Library, mayEdit, parentOf } from "./library.js";
import { nameOf } from "./text.js";
import { Uploads } from "./uploads.js";

export function FolderView({ library, folder }: { library: Library; folder: string }) {
  const { objects, prefixes, status, error } = useListing(library.store, folder, { sort: "newest", delimiter: "/" });
  const isOffline = useConnection(library.store) === "offline";
  const [search, setSearch] = useState("");
  if (error instanceof ForbiddenError) return <NoAccess />;

  // An empty object under the folder's own key keeps a new folder in its parent's listing.
  const files = objects.filter(({ key }) => key !== folder);
  const trail = [];
  for (let path = folder; path.startsWith(library.root); path = parentOf(path)) trail.unshift(path);
  return (
    <>
      <div className="toolbar">
        <h2 className="title">
          {trail.map((path) => <a key={path} href={folderHref(library, path)}>{path === library.root && !library.grant ? "My files" : nameOf(path)}</a>)}
        </h2>
        <Actions library={library} item={folder} onMoved={(to) => location.replace(folderHref(library, to ?? parentOf(folder)))} />
      </div>
      <div className="row">
        <input type="search" className="grow" aria-label="Search" placeholder="Search" value={search} onChange={({ target }) => setSearch(target.value)} />
        {mayEdit(library) && <AddFiles store={library.store} folder={folder} files={files} />}
      </div>
      {!isOffline && <Problem error={error} />}
      <Uploads store={library.store} />
      {search.trim() ? <Found library={library} folder={folder} name={search.trim()} /> : (
        <Grid library={library} folders={prefixes} files={files}>
          {status !== "loading" && !error && <Empty title="This folder is empty">{mayEdit(library) && "Drop files anywhere on this page."}</Empty>}
        </Grid>
      )}
    </>
  );
}
