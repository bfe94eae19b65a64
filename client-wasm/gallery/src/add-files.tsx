/** The ways to add to a folder: a file picker, drops anywhere on the page, Uppy, and a new subfolder. */

import type { ObjectInfo, Store } from "holdfast";
import { describe } from "holdfast/preview";
import { useUploads } from "holdfast/react";
import { FolderPlus, ListPlus, Upload } from "lucide-react";
import { lazy, Suspense, useCallback, useEffect, useRef, useState } from "react";

import { IconButton, NameDialog } from "./controls.js";

const UppyDialog = lazy(() => import("./uppy-dialog.js"));

/** The keys of running uploads, which no listing has yet. */
const claimed = new Set<string>();

export function AddFiles({ store, folder, files }: { store: Store; folder: string; files: readonly ObjectInfo[] }) {
  const { upload } = useUploads(store);
  const picker = useRef<HTMLInputElement>(null);
  const [dialog, setDialog] = useState<"folder" | "uppy">();
  const close = useCallback(() => setDialog(undefined), []);

  async function add(file: File): Promise<void> {
    // Phones give many photos the same name, so the second becomes "image (2).jpg".
    let key = folder + file.name;
    for (let count = 2; claimed.has(key) || files.some((other) => other.key === key); count++) {
      key = folder + file.name.replace(/(\.\w+)?$/, ` (${count})$1`);
    }
    claimed.add(key);
    // The list of uploads shows a failure.
    await upload(key, file, { ifNoneMatch: "*", metadata: await describe(file) }).catch(() => undefined);
    claimed.delete(key);
  }

  useEffect(() => {
    const listening = new AbortController();
    addEventListener("dragover", (event) => event.preventDefault(), { signal: listening.signal });
    addEventListener("drop", (event) => {
      event.preventDefault();
      for (const file of event.dataTransfer?.files ?? []) void add(file);
    }, { signal: listening.signal });
    return () => listening.abort();
  });

  return (
    <>
      <IconButton icon={FolderPlus} label="New folder" onClick={() => setDialog("folder")} />
      <IconButton icon={ListPlus} label="Review and add with Uppy" onClick={() => setDialog("uppy")} />
      <button type="button" className="primary" onClick={() => picker.current?.click()}><Upload size={18} /> Upload</button>
      <input
        id="pick"
        ref={picker}
        type="file"
        multiple
        hidden
        onChange={({ target }) => {
          for (const file of target.files ?? []) void add(file);
          target.value = "";
        }}
      />
      {dialog === "folder" && <NameDialog title="New folder" onClose={close} onSave={(name) => store.put(`${folder}${name}/`, "", { ifNoneMatch: "*" })} />}
      {dialog === "uppy" && <Suspense><UppyDialog store={store} folder={folder} onClose={close} /></Suspense>}
    </>
  );
}
