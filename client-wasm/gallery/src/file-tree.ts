/** Reads the files and folders that a user has dropped or picked. */

import { parentOf, trailOf } from "./paths.js";

/** Keeps the page responsive if somebody drops a whole disk. */
const ENTRIES_MAX = 10_000;

/** Paths are relative to the folder that receives the tree. */
export interface FileTree {
  /** Each ends with a slash. */
  readonly folders: string[];
  readonly files: { readonly path: string; readonly file: File }[];
}

/** The files of an `<input type="file">`. A folder picker does not tell of empty folders. */
export function pickedTree(picked: readonly File[]): FileTree {
  const files = picked.map((file) => ({ path: file.webkitRelativePath || file.name, file }));
  const folders = files.flatMap(({ path }) => (path.includes("/") ? trailOf(topOf(path), parentOf(path)) : []));
  return checked({ folders: [...new Set(folders)], files });
}

/** Call this while the drop event is being handled: afterwards the browser empties `transfer`. */
export async function droppedTree(transfer: DataTransfer): Promise<FileTree> {
  const dropped = [...transfer.items]
    .filter(({ kind }) => kind === "file")
    .map((item) => ({ entry: item.webkitGetAsEntry(), file: item.getAsFile() }));
  const tree: FileTree = { folders: [], files: [] };
  for (const { entry, file } of dropped) {
    if (entry?.isDirectory) {
      await addEntry(tree, entry, "");
    } else if (file !== null) {
      tree.files.push({ path: file.name, file });
    }
  }
  return checked(tree);
}

/** The first part of a relative path: a file's name, or a folder's with its slash. */
export function topOf(path: string): string {
  return /^[^/]*\/?/.exec(path)?.[0] ?? path;
}

async function addEntry(tree: FileTree, entry: FileSystemEntry, parent: string): Promise<void> {
  const path = parent + entry.name;
  const unreadable = (error: Error) => new Error(`Nothing was uploaded, because “${path}” cannot be read: ${error.message}`);
  checked(tree);
  if (entry.isFile) {
    const file = await new Promise<File>((resolve, reject) => (entry as FileSystemFileEntry).file(resolve, (error) => reject(unreadable(error))));
    tree.files.push({ path, file });
    return;
  }
  tree.folders.push(`${path}/`);
  const reader = (entry as FileSystemDirectoryEntry).createReader();
  // Chromium returns at most 100 entries a call. An empty batch is the end.
  for (;;) {
    const batch = await new Promise<FileSystemEntry[]>((resolve, reject) => reader.readEntries(resolve, (error) => reject(unreadable(error))));
    if (batch.length === 0) return;
    for (const child of batch) {
      await addEntry(tree, child, `${path}/`);
    }
  }
}

function checked(tree: FileTree): FileTree {
  if (tree.folders.length + tree.files.length > ENTRIES_MAX) {
    throw new Error(`Nothing was uploaded: add at most ${ENTRIES_MAX.toLocaleString("en")} files and folders at once.`);
  }
  return tree;
}
