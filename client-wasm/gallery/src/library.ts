/** A Store and the files that it reaches: the user's own, or those of one grant. */

import { type Grant, Store } from "holdfast";

import type { Auth } from "./auth/auth.js";
import { nameOf } from "./paths.js";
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

/** Only hides buttons. The node decides. */
export function mayEdit({ grant }: Library): boolean {
  return grant?.role !== "viewer";
}

/** Only owners can share, and reach the trash and old versions. */
export function isOwn({ grant }: Library): boolean {
  return grant === undefined;
}

export function folderHref({ grant }: Library, folder: string): string {
  return hrefOf({ ...(grant && { grant: grant.id }), folder });
}

export function folderName(library: Library, folder: string): string {
  return folder === library.root && isOwn(library) ? "My files" : nameOf(folder);
}
