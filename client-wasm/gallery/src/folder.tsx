/** One folder, live. It is the same component for the owner and through a grant. */

import { ForbiddenError } from "holdfast";
import { useConnection, useListing } from "holdfast/react";
import { FolderOpen, Search } from "lucide-react";
import { useMemo, useState } from "react";

import { Actions } from "./actions.js";
import { AddFiles } from "./add-files.js";
import { Empty, NoAccess, Problem } from "./controls.js";
import { Found } from "./found.js";
import { folderHref, folderName, type Library, mayEdit } from "./library.js";
import { Items } from "./listing/items.js";
import { parentOf, trailOf } from "./paths.js";
import { grantText } from "./text.js";
import { Uploads } from "./uploads.js";
import { useIsMounted } from "./use-async.js";
import { useSubfolders } from "./use-subfolders.js";

export function FolderView({ library, folder }: { library: Library; folder: string }) {
  const { objects, prefixes, status, error } = useListing(library.store, folder, { delimiter: "/" });
  const folders = useSubfolders({ library, folder, prefixes });
  const isOffline = useConnection(library.store) === "offline";
  const [search, setSearch] = useState("");
  const isShown = useIsMounted();
  // An empty object under the folder's own key keeps a new folder in its parent's listing.
  const files = useMemo(() => objects.filter(({ key }) => key !== folder), [objects, folder]);
  if (error instanceof ForbiddenError) return <NoAccess />;

  function follow(newPath?: string): void {
    if (isShown.current) location.replace(folderHref(library, newPath ?? parentOf(folder)));
  }

  const existing = new Set([...prefixes, ...files.map(({ key }) => key)]);
  return (
    <>
      <div className="toolbar">
        <h2 className="title">
          {trailOf(library.root, folder).map((path) => <a key={path} href={folderHref(library, path)}>{folderName(library, path)}</a>)}
        </h2>
        {library.grant && <small className="badge name">{grantText(library.grant)}</small>}
        <Actions library={library} items={[folder]} onMoved={follow} />
      </div>
      <div className="tools row">
        <label className="search grow">
          <Search size={18} />
          <input type="search" aria-label="Search" placeholder="Search" value={search} onChange={({ target }) => setSearch(target.value)} />
        </label>
        {mayEdit(library) && <AddFiles library={library} folder={folder} name={folderName(library, folder)} existing={existing} />}
      </div>
      {!isOffline && <Problem error={error} />}
      <Uploads store={library.store} />
      {search.trim() ? <Found library={library} folder={folder} name={search.trim()} /> : (
        <Items library={library} folders={folders} files={files}>
          {status !== "loading" && !error && (
            <Empty icon={FolderOpen} title="This folder is empty">{mayEdit(library) && "Use “Upload”, or drop files and folders on this page."}</Empty>
          )}
        </Items>
      )}
    </>
  );
}
