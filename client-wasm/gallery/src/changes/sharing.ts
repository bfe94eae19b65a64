/** The grants and links that a delete or a move ends. */

import { isOwn, type Library } from "../library.js";
import { commonFolder, covers } from "../paths.js";

export interface Sharing {
  /** The shared file or folder. */
  readonly path: string;
  revoke(): Promise<unknown>;
}

/** The grants and links on `paths` and inside them. Empty through a grant, since only the owner can list them. */
export async function sharingOf(library: Library, paths: readonly string[]): Promise<Sharing[]> {
  if (!isOwn(library)) return [];
  const { store } = library;
  const folder = commonFolder(paths);
  const [links, grants] = await Promise.all([store.shares.list(folder), store.grants.list(folder)]);
  const all = [
    ...links.map(({ key, id }) => ({ path: key, revoke: () => store.shares.revoke(id) })),
    ...grants.map(({ path, id }) => ({ path, revoke: () => store.grants.revoke(id) })),
  ];
  return all.filter((sharing) => paths.some((path) => covers(path, sharing.path)));
}

/** Nodes end and move a folder's sharing, but a single file's would outlive the file. */
export async function unshareFile(sharing: readonly Sharing[], key: string): Promise<void> {
  await Promise.all(sharing.filter(({ path }) => path === key).map(({ revoke }) => revoke()));
}
