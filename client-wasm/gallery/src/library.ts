/** A Store and the files that it reaches: the user's own, or those of one grant. */

import { type Grant, Store } from "holdfast";
import { renamePrefix } from "holdfast/folders";

import type { Auth } from "./auth/auth.js";
import { hrefOf } from "./route.js";

export interface Library {
  readonly user: string;
  readonly store: Store;
  /** The top folder, or a shared file's key. */
  readonly root: string;
  /** Absent for the user's own files. */
  readonly grant?: Grant;
}

export function openLibrary(user: string, auth: Auth): Library {
  const store = new Store({
    bucket: "gallery",
    endpoints: import.meta.env.VITE_HOLDFAST_URL,
    endpointsOnly: import.meta.env.VITE_BEHIND_PROXY === "true",
    token: auth.accessToken,
  });
  // Rules escape `%` and `/` when they expand `{sub}`.
  return { user, store, root: `users/${user.replace(/[%/]/g, encodeURIComponent)}/` };
}

export const isFolder = (path: string): boolean => path.endsWith("/");
export const parentOf = (path: string): string => path.replace(/[^/]*\/?$/, "");
/** Whether `path` is `outer`, or inside it. */
export const covers = (outer: string, path: string): boolean => (isFolder(outer) ? path.startsWith(outer) : path === outer);
/** It only hides buttons. The node decides. */
export const mayEdit = ({ grant }: Library): boolean => grant?.role !== "viewer";
export const folderHref = ({ grant }: Library, folder: string): string => hrefOf({ ...(grant && { grant: grant.id }), folder });

export async function remove(library: Library, path: string): Promise<void> {
  if (isFolder(path)) {
    await library.store.deletePrefix(path);
  } else {
    await unshareFile(library, path);
    await library.store.delete(path);
  }
}

/** Resolves to the new path. A folder keeps its grants and links. */
export async function rename(library: Library, path: string, name: string): Promise<string> {
  const target = parentOf(path) + name + (isFolder(path) ? "/" : "");
  if (isFolder(path)) {
    // Merging also continues an interrupted rename.
    const exists = (await library.store.listPage(target, { pageSize: 1 })).objects.length > 0;
    if (exists && !confirm(`${name} exists. Merge the folders? Everybody with access to it will see these files.`)) return path;
    await renamePrefix(library.store, path, target);
  } else {
    await library.store.rename(path, target, { ifNoneMatch: "*" });
    await unshareFile(library, path);
  }
  return target;
}

/** A single file's links and grants outlive it. Only the owner can end them. */
async function unshareFile({ store, grant }: Library, path: string): Promise<void> {
  if (grant) return;
  const [links, grants] = await Promise.all([store.shares.list(path), store.grants.list(path)]);
  await Promise.all([
    ...links.filter((link) => link.key === path).map(({ id }) => store.shares.revoke(id)),
    ...grants.filter((given) => given.path === path).map(({ id }) => store.grants.revoke(id)),
  ]);
}
