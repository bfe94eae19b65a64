/** Saves bytes that have no URL on a node: ZIP archives and earlier versions. */

import { zip } from "holdfast/folders";

import { folderName, type Library } from "./library.js";
import type { Task } from "./notices.js";
import { commonFolder, type Item, pathOf } from "./paths.js";

/** Safari reads a Blob only once the user has allowed the download. */
const BLOB_LIFETIME_MS = 60_000;

/** Packs one folder's contents, or else a selection of files and folders. */
export function zipTask(library: Library, items: readonly Item[]): Task {
  const [first] = items;
  const folder = items.length === 1 && typeof first === "string" ? first : commonFolder(items.map(pathOf));
  const name = `${folderName(library, folder)}.zip`;
  return {
    text: `Preparing “${name}”…`,
    async run() {
      // The quota bounds the archive. For larger folders, pipe the stream into a file from `showSaveFilePicker`.
      const chunks: Uint8Array<ArrayBuffer>[] = [];
      // Unlike `Response.blob()`, this keeps the cause of a failure.
      await zip(library.store, folder, { only: items }).pipeTo(new WritableStream({ write: (chunk) => void chunks.push(chunk.slice()) }));
      save(name, chunks);
      return undefined;
    },
  };
}

export function save(name: string, parts: BlobPart[]): void {
  // A blob: URL has the app's origin. With this type no browser shows it as a document.
  const href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), BLOB_LIFETIME_MS);
}
