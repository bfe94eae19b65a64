/** The signed-in page: a live list of the user's photos, and the ways to add more. */

import { useConnection, useListing, useUploads, useUsage } from "holdfast/react";
import { useRef } from "react";

import { type Library, newKey, typeOf } from "./library";
import { Photo } from "./photo";
import { sizeText } from "./text";
import { Uploads } from "./uploads";

interface Props {
  library: Library;
  userName: string;
  onSignOut: () => void;
}

export function Photos({ library, userName, onSignOut }: Props) {
  const { store, folder } = library;
  const { objects, status, error } = useListing(store, folder, { sort: "newest" });
  const { usage } = useUsage(store, folder);
  const { upload } = useUploads(store);
  const connection = useConnection(store);
  const picker = useRef<HTMLInputElement>(null);
  const isEmpty = objects.length === 0 && status !== "loading" && !error;

  function add(files: FileList | null) {
    for (const file of files ?? []) upload(newKey(library, file), file, { contentType: typeOf(file) });
  }

  return (
    <>
      <header>
        <img src="/icon.svg" alt="" width={28} height={28} />
        <strong>{document.title}</strong>
        <span className="user">{userName}</span>
        <button type="button" onClick={onSignOut}>Sign out</button>
      </header>
      <main
        className="photos"
        onDragOver={(event) => event.preventDefault()}
        onDrop={(event) => {
          event.preventDefault();
          add(event.dataTransfer.files);
        }}
      >
        <div className="toolbar">
          <div>
            <h1>Photos</h1>
            <p>{usage?.quota && `${sizeText(usage.quota.used)} of ${sizeText(usage.quota.limit)} used`}</p>
          </div>
          <button type="button" className="primary" onClick={() => picker.current?.click()}>Add photos</button>
          <input
            ref={picker}
            type="file"
            accept="image/*,.heic,.heif"
            multiple
            hidden
            onChange={({ target }) => {
              add(target.files);
              target.value = "";
            }}
          />
        </div>
        {connection === "offline" && <p role="status">You are offline. Uploads will continue when you are back.</p>}
        {error && <p role="alert">{error.message}</p>}
        <Uploads store={store} />
        {isEmpty && <p className="empty">No photos yet. Drop some here.</p>}
        <ul className="grid">
          {objects.map((object) => <Photo key={object.key} library={library} object={object} />)}
        </ul>
      </main>
    </>
  );
}
