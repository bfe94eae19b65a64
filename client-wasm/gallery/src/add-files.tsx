/** The ways to add to a folder: pickers for files and folders, drops anywhere on the page, Uppy, and a new subfolder. */

import { useUploads } from "holdfast/react";
import { FolderPlus, FolderUp, ListPlus, Upload } from "lucide-react";
import { type ChangeEvent, lazy, Suspense, useCallback, useEffect, useRef, useState } from "react";

import { mayTakeNames } from "./changes/sharing.js";
import { IconButton, NameDialog } from "./controls.js";
import { droppedTree, type FileTree, pickedTree } from "./file-tree.js";
import type { Library } from "./library.js";
import { usePerform } from "./notices.js";
import { useAsk } from "./questions.js";
import { uploadTree } from "./upload-tree.js";

const UppyDialog = lazy(() => import("./uppy-dialog.js"));

interface Props {
  readonly library: Library;
  readonly folder: string;
  /** The folder's name as the page shows it. */
  readonly name: string;
  /** The files and folders that it holds. */
  readonly existing: ReadonlySet<string>;
}

export function AddFiles({ library, folder, name, existing }: Props) {
  const { upload } = useUploads(library.store);
  const ask = useAsk();
  const perform = usePerform();
  const filePicker = useRef<HTMLInputElement>(null);
  const folderPicker = useRef<HTMLInputElement>(null);
  const [dialog, setDialog] = useState<"folder" | "uppy">();
  const close = useCallback(() => setDialog(undefined), []);
  const isDragging = useDrops((transfer) => add(() => droppedTree(transfer)));

  function add(read: () => FileTree | Promise<FileTree>): void {
    perform({ text: "Preparing the upload…", run: async () => uploadTree(await read(), { library, folder, existing, upload, ask }) });
  }

  function onPicked({ target }: ChangeEvent<HTMLInputElement>): void {
    const files = [...target.files ?? []];
    target.value = "";
    add(() => pickedTree(files));
  }

  return (
    <>
      <IconButton icon={FolderPlus} label="New folder" onClick={() => setDialog("folder")} />
      <IconButton icon={FolderUp} label="Upload folder" onClick={() => folderPicker.current?.click()} />
      <IconButton icon={ListPlus} label="Review and add with Uppy" className="icon review" onClick={() => setDialog("uppy")} />
      <button type="button" className="primary upload" onClick={() => filePicker.current?.click()}><Upload size={18} /> Upload</button>
      <input id="pick" ref={filePicker} type="file" multiple hidden onChange={onPicked} />
      {/* React's types lack the attribute. */}
      <input id="pick-folder" ref={folderPicker} type="file" hidden {...{ webkitdirectory: "" }} onChange={onPicked} />
      {isDragging && dialog === undefined && <div className="drop-hint"><span><Upload /> Drop to upload to “{name}”</span></div>}
      {dialog === "folder" && <NewFolderDialog library={library} parent={folder} onClose={close} />}
      {dialog === "uppy" && <Suspense><UppyDialog library={library} folder={folder} onClose={close} /></Suspense>}
    </>
  );
}

export function NewFolderDialog({ library, parent, onCreated, onClose }: { library: Library; parent: string; onCreated?(folder: string): void; onClose(): void }) {
  const ask = useAsk();

  async function create(name: string): Promise<void> {
    const path = `${parent}${name}/`;
    if (!await mayTakeNames({ library, paths: [path], ask })) return;
    const { key } = await library.store.put(path, "", { ifNoneMatch: "*" });
    onCreated?.(key);
  }
  return <NameDialog title="New folder" onClose={onClose} onSave={create} />;
}

/** Takes the files that are dropped on the page, and tells whether any are being dragged over it. */
function useDrops(onDrop: (transfer: DataTransfer) => void): boolean {
  // Each element that the pointer crosses fires an enter and a leave.
  const [depth, setDepth] = useState(0);
  useEffect(() => {
    const listening = new AbortController();

    function on(type: "dragenter" | "dragover" | "dragleave" | "drop", listener?: (transfer: DataTransfer) => void): void {
      addEventListener(type, (event) => {
        if (!event.dataTransfer?.types.includes("Files")) return;
        // Otherwise the browser leaves the page, to show the file.
        event.preventDefault();
        listener?.(event.dataTransfer);
      }, { signal: listening.signal });
    }

    on("dragover");
    on("dragenter", () => setDepth((entered) => entered + 1));
    on("dragleave", () => setDepth((entered) => Math.max(0, entered - 1)));
    on("drop", (transfer) => {
      setDepth(0);
      onDrop(transfer);
    });
    // Uppy keeps the end of a drag to itself. During a drag the browser sends no pointer events.
    addEventListener("pointermove", () => setDepth(0), { signal: listening.signal });
    return () => listening.abort();
  });
  return depth > 0;
}
