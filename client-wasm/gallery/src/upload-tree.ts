/** Uploads files and folders into a folder. Nothing there is replaced: a name that is taken gets a number. */

import type { PutOptions } from "holdfast";
import { describe } from "holdfast/preview";
import type { UploadsState } from "holdfast/react";

import { forEachPath, outcomeOf } from "./changes/batch.js";
import { mayTakeNames } from "./changes/sharing.js";
import { type FileTree, topOf } from "./file-tree.js";
import { contentTypeOf } from "./kinds.js";
import type { Library } from "./library.js";
import type { Outcome } from "./notices.js";
import { numberedPath } from "./paths.js";
import type { Ask } from "./questions.js";

/** The paths of running uploads, which no listing has yet. */
const claimed = new Set<string>();

/** Ends the trees whose files are still being described, and so are in no list of uploads yet. */
let preparing = new AbortController();

export interface Destination {
  readonly library: Library;
  readonly folder: string;
  /** The files and folders that `folder` holds. */
  readonly existing: ReadonlySet<string>;
  readonly upload: UploadsState["upload"];
  readonly ask: Ask;
}

/** Resolves once every upload has begun, with a message if a folder could not be created. The list of uploads shows the files' failures. */
export async function uploadTree(tree: FileTree, { library, folder, existing, upload, ask }: Destination): Promise<Outcome | undefined> {
  const { store } = library;
  const { signal } = preparing;
  const claims: string[] = [];

  function claim(name: string): string {
    const path = freePath(folder, name, existing);
    claimed.add(path);
    claims.push(path);
    return path;
  }

  const topFolders = new Map(tree.folders.filter((path) => path === topOf(path)).map((path) => [path, claim(path)]));
  const keyOf = (path: string): string => (topFolders.get(topOf(path)) ?? claim(path)) + path.slice(topOf(path).length);
  const files = tree.files.map(({ path, file }) => ({ key: keyOf(path), file }));

  const uploads: Promise<unknown>[] = [];
  try {
    if (!await mayTakeNames({ library, paths: claims, ask })) return undefined;
    // An empty object under a folder's own key keeps the folder while it has no files, and stands for it in the trash.
    const created = await forEachPath(tree.folders.map(keyOf), async (key) => signal.aborted || store.put(key, ""));
    for (const { key, file } of files) {
      const description = await descriptionOf(file);
      if (signal.aborted) break;
      uploads.push(upload(key, file, { ifNoneMatch: "*", ...description }));
    }
    return created.failures.length > 0 ? outcomeOf({ ...created, done: [] }, { success: "", verb: "create" }) : undefined;
  } finally {
    void Promise.allSettled(uploads).then(() => {
      for (const path of claims) claimed.delete(path);
    });
  }
}

export function cancelPreparedUploads(): void {
  preparing.abort();
  preparing = new AbortController();
}

/** A file's type and, for a picture, its dimensions and placeholder. */
export async function descriptionOf(file: File): Promise<Pick<PutOptions, "contentType" | "metadata">> {
  return { contentType: contentTypeOf(file.name, file.type), metadata: await describe(file) };
}

/** Phones give many photos the same name, so the second becomes "image (2).jpg". */
function freePath(folder: string, name: string, existing: ReadonlySet<string>): string {
  let path = folder + name;
  for (let count = 2; claimed.has(path) || existing.has(path); count++) {
    path = numberedPath(folder + name, count);
  }
  return path;
}
