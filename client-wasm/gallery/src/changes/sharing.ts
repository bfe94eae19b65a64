/** The grants and links that a delete or a move ends, and those that a restore exposes files to. */

import { folderName, isOwn, type Library } from "../library.js";
import { commonFolder, covers } from "../paths.js";
import type { Question } from "../questions.js";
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
  const [first = "", ...others] = new Set(sharing.map(({ path }) => path));
  const subject = `“${folderName(library, first)}”${others.length > 0 ? ` and ${countText(others.length, "other item")} are` : " is"}`;
  return {
    title: `Restore ${itemsText(paths)} and share?`,
    text: `${subject} shared. Everybody with access or a link will see what you restore there.`,
    action: "Restore",
  };
}

/** Nodes end and move a folder's sharing, but a single file's would outlive the file. */
export async function unshareFile(sharing: readonly Sharing[], key: string): Promise<void> {
  await Promise.all(sharing.filter(({ path }) => path === key).map(({ revoke }) => revoke()));
}

async function sharingUnder(library: Library, folder: string): Promise<Sharing[]> {
  if (!isOwn(library)) return [];
  const { store } = library;
  const [links, grants] = await Promise.all([store.shares.list(folder), store.grants.list(folder)]);
  return [
    ...links.map(({ key, id }) => ({ id, path: key, revoke: () => store.shares.revoke(id) })),
    ...grants.map(({ path, id }) => ({ id, path, revoke: () => store.grants.revoke(id) })),
  ];
}
