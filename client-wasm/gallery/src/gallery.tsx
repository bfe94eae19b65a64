/** The signed-in page: a live grid, newest first, with the ways to add photos. */

import { useConnection, useListing, useUploads, useUsage } from "holdfast/react";
import { CloudOff, Link, ListPlus, LogOut, Plus, X } from "lucide-react";
import { lazy, Suspense, useCallback, useEffect, useRef, useState } from "react";

import { closeModal, IconButton, Modal, Problem } from "./controls.js";
import { type Library, newKey, PHOTO_TYPES } from "./library.js";
import { Thumbnail } from "./picture.js";
import { ShareLinks } from "./share-links.js";
import { nameOf, sizeText } from "./text.js";
import { Uploads } from "./uploads.js";
import { Viewer } from "./viewer.js";

const UppyDialog = lazy(() => import("./uppy-dialog.js"));

export function Gallery({ library, onSignOut }: { library: Library; onSignOut(): void }) {
  const { objects: photos, status, error } = useListing(library.store, library.folder, { sort: "newest" });
  const isOffline = useConnection(library.store) === "offline";
  const [viewed, setViewed] = useState<string>();
  const [dialog, setDialog] = useState<"links" | "uppy">();
  const close = useCallback(() => setDialog(undefined), []);

  return (
    <>
      <header>
        <h1>Holdfast <span>Gallery</span></h1>
        <nav className="row">
          <span id="user">{library.user}</span>
          <IconButton icon={LogOut} label="Sign out" onClick={onSignOut} />
        </nav>
      </header>
      <main>
        <div className="toolbar">
          <Usage library={library} />
          <IconButton icon={Link} label="Share links" onClick={() => setDialog("links")} />
          <IconButton icon={ListPlus} label="Review and add with Uppy" onClick={() => setDialog("uppy")} />
          <AddPhotos library={library} />
        </div>
        {isOffline && <p className="notice" role="status"><CloudOff size={18} /> You are offline. Uploads continue when the connection is back.</p>}
        {!isOffline && <Problem error={error} />}
        <Uploads store={library.store} />
        <ul id="photos" aria-label="Photos">
          {photos.map((photo) => (
            <li key={photo.key}>
              <button type="button" onClick={() => setViewed(photo.key)}>
                <Thumbnail key={photo.version} library={library} photo={photo} />
                <span>{nameOf(photo.key)}</span>
              </button>
            </li>
          ))}
        </ul>
        {photos.length === 0 && status !== "loading" && !error && (
          <section id="empty" className="panel">
            <h2>No photos yet</h2>
            <p>Drop JPEG, PNG, WebP or GIF files anywhere on this page.</p>
          </section>
        )}
      </main>
      {viewed !== undefined && <Viewer library={library} photos={photos} viewed={viewed} onView={setViewed} />}
      {dialog === "links" && (
        <Modal className="sheet" aria-label="Share links" onClose={close}>
          <div className="row">
            <h2>Share links</h2>
            <IconButton icon={X} label="Close" onClick={closeModal} />
          </div>
          <ShareLinks library={library} />
        </Modal>
      )}
      {dialog === "uppy" && <Suspense><UppyDialog library={library} onClose={close} /></Suspense>}
    </>
  );
}

/** The gallery works without it, so a failure only hides it. */
function Usage({ library }: { library: Library }) {
  const quota = useUsage(library.store, library.folder).usage?.quota;
  return (
    <div id="quota">
      {quota && (
        <label>
          {sizeText(quota.used)} of {sizeText(quota.limit)}
          <progress value={quota.used} max={quota.limit} />
        </label>
      )}
    </div>
  );
}

/** A file picker, and drops anywhere on the page. */
function AddPhotos({ library }: { library: Library }) {
  const { upload } = useUploads(library.store);
  const picker = useRef<HTMLInputElement>(null);
  const add = useCallback((files: FileList | null | undefined) => {
    for (const file of files ?? []) void newKey(library, file.name, file.size).then((key) => void upload(key, file, { ifNoneMatch: "*" }));
  }, [upload, library]);

  useEffect(() => {
    const listening = new AbortController();
    addEventListener("dragover", (event) => event.preventDefault(), { signal: listening.signal });
    addEventListener("drop", (event) => {
      event.preventDefault();
      add(event.dataTransfer?.files);
    }, { signal: listening.signal });
    return () => listening.abort();
  }, [add]);

  return (
    <>
      <button type="button" className="primary" onClick={() => picker.current?.click()}><Plus size={18} /> Add photos</button>
      <input
        id="pick"
        ref={picker}
        type="file"
        accept={PHOTO_TYPES.join()}
        multiple
        hidden
        onChange={({ target }) => {
          add(target.files);
          target.value = "";
        }}
      />
    </>
  );
}
