/** The grants and links that a delete or a move ends, and those that would open files that arrive under their names. */

import { ConditionFailedError, type Store } from "holdfast";

import { folderName, isOwn, type Library } from "../library.js";
import { commonFolder, covers, isFolder } from "../paths.js";
import type { Ask, Question } from "../questions.js";
import { countText, itemsText } from "../text.js";

export interface Sharing {
  readonly id: string;
  /** The shared file or folder. */
  readonly path: string;
  revoke(): Promise<unknown>;
}

/** The grants and links on `paths` and inside them. Empty through a grant, since only the owner can list them. */
export async function sharingOf(library: Library, paths: readonly string[]): Promise<Sharing[]> {
  const all = await sharingUnder(library, commonFolder(paths));
  return all.filter((sharing) => paths.some((path) => covers(path, sharing.path)));
}

/** The grants and links that open any of `keys`, or would if it existed. Empty through a grant. */
export async function sharingOver(library: Library, keys: readonly string[]): Promise<Sharing[]> {
  const all = await sharingUnder(library, library.root);
  return all.filter((sharing) => keys.some((key) => covers(sharing.path, key)));
}

/** Asks before `paths` are restored to where `sharing` opens them. */
export function exposureQuestion(library: Library, paths: readonly string[], sharing: readonly Sharing[]): Question {
  return {
    title: `Restore ${itemsText(paths)} and share?`,
    text: `${sharedText(library, sharing)} Everybody with access or a link will see what you restore there.`,
    action: "Restore",
  };
}

/** Asks before files or folders take names that `sharing` is on or inside. Grants and links outlive the files that they opened. */
export function sharedNameQuestion(library: Library, sharing: readonly Sharing[]): Question {
  return {
    title: "Use a name that is shared?",
    text: `${sharedText(library, sharing)} Everybody with access or a link will see what you put there.`,
    action: "Continue and share",
  };
}

/** Whether new files or folders may take `paths`: none of these names is shared, or the user agrees. */
export async function mayTakeNames({ library, paths, ask }: { library: Library; paths: readonly string[]; ask: Ask }): Promise<boolean> {
  if (paths.length === 0) return true;
  const sharing = await sharingOf(library, paths);
  return sharing.length === 0 || ask(sharedNameQuestion(library, sharing));
}

/** Such as "“Trip” is shared." */
export function sharedText(library: Library, sharing: readonly Sharing[]): string {
  const [first = "", ...others] = new Set(sharing.map(({ path }) => path));
  return `“${folderName(library, first)}”${others.length > 0 ? ` and ${countText(others.length, "other item")} are` : " is"} shared.`;
}

/** Gives a folder that is about to be shared a marker. Editors cannot list sharing, so only a marker shows them the folder once it is empty. */
export async function ensureMarker(store: Store, path: string): Promise<void> {
  if (!isFolder(path) || await store.head(path) !== null) return;
  await store.put(path, "", { ifNoneMatch: "*" }).catch((error: unknown) => {
    if (!(error instanceof ConditionFailedError)) throw error;
  });
}

/** Nodes end and move a folder's sharing, but a single file's would outlive the file. */
export async function unshareFile(sharing: readonly Sharing[], key: string): Promise<void> {
  await Promise.all(sharing.filter(({ path }) => path === key).map(({ revoke }) => revoke()));
}

/** The grants and links on `folder` and inside it. Empty through a grant. */
export async function sharingUnder(library: Library, folder: string): Promise<Sharing[]> {
  if (!isOwn(library)) return [];
  const { store } = library;
  const [links, grants] = await Promise.all([store.shares.list(folder), store.grants.list(folder)]);
  return [
    ...links.map(({ key, id }) => ({ id, path: key, revoke: () => store.shares.revoke(id) })),
    ...grants.map(({ path, id }) => ({ id, path, revoke: () => store.grants.revoke(id) })),
  ];
}
