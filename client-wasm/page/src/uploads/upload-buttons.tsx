/** Takes files and folders from the pickers, and from drops and pastes anywhere on the page. */

import type { Store } from "holdfast";
import { FolderUp, Upload } from "lucide-react";
import { type ChangeEvent, useEffect, useRef, useState } from "react";
import { useSession } from "../session/session.js";
import { Button } from "../ui/controls.js";
import { ErrorNotice } from "../ui/states.js";

export function UploadButtons({ store, folder }: { store: Store; folder: string }) {
  const { uploads } = useSession();
  const files = useRef<HTMLInputElement>(null);
  const directory = useRef<HTMLInputElement>(null);
  const [isOver, setOver] = useState(false);
  const [error, setError] = useState<unknown>();
  useEffect(() => {
    const listeners = new AbortController();
    const { signal } = listeners;
    const receive = (data: DataTransfer | null) => {
      setOver(false);
      setError(undefined);
      const add = (path: string, file: File) => uploads.add(store, folder + path, file);
      for (const item of data?.items ?? []) {
        const [entry, file] = [item.webkitGetAsEntry(), item.getAsFile()];
        if (entry?.isDirectory) walk(entry, add).catch(setError);
        else if (file) add(file.name, file);
      }
    };
    addEventListener("dragover", (event) => setOver(event.dataTransfer?.types.includes("Files") === true), { signal });
    addEventListener("dragleave", (event) => event.relatedTarget === null && setOver(false), { signal });
    addEventListener("drop", (event) => receive(event.dataTransfer), { signal });
    addEventListener("paste", (event) => event.target instanceof HTMLInputElement || receive(event.clipboardData), {
      signal,
    });
    return () => listeners.abort();
  }, [uploads, store, folder]);
  const onPick = ({ target }: ChangeEvent<HTMLInputElement>) => {
    for (const file of target.files ?? []) uploads.add(store, folder + (file.webkitRelativePath || file.name), file);
    target.value = "";
  };
  return (
    <>
      <input ref={files} type="file" hidden multiple aria-label="Files to upload" onChange={onPick} />
      <input
        ref={directory}
        type="file"
        hidden
        aria-label="Folder to upload"
        onChange={onPick}
        {...{ webkitdirectory: "" }}
      />
      <Button icon={FolderUp} title="Upload folder" onClick={() => directory.current?.click()}>
        Upload folder
      </Button>
      <Button icon={Upload} tone="primary" onClick={() => files.current?.click()}>
        Upload files
      </Button>
      <ErrorNotice error={error} />
      {isOver && (
        <div className="drop">
          Drop to upload to {store.bucket}/{folder}
        </div>
      )}
    </>
  );
}

async function walk(entry: FileSystemEntry, add: (path: string, file: File) => void): Promise<void> {
  if (entry.isFile) {
    const file = await new Promise<File>((resolve, reject) => (entry as FileSystemFileEntry).file(resolve, reject));
    return add(entry.fullPath.slice(1), file);
  }
  const reader = (entry as FileSystemDirectoryEntry).createReader();
  // Chromium returns at most 100 entries per call.
  const next = () => new Promise<FileSystemEntry[]>((resolve, reject) => reader.readEntries(resolve, reject));
  for (let children = await next(); children.length > 0; children = await next()) {
    for (const child of children) await walk(child, add);
  }
}
