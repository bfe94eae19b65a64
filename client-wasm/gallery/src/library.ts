/** One user's photos: a Store, and the folder that `rules.toml` gives that user. */

import { type ObjectInfo, Store } from "holdfast";

import type { Auth } from "./auth/auth.js";

export const PHOTO_TYPES = ["image/jpeg", "image/png", "image/webp", "image/gif"];

export interface Library {
  readonly user: string;
  readonly store: Store;
  readonly folder: string;
}

export function openLibrary(user: string, auth: Auth): Library {
  const store = new Store({
    bucket: "gallery",
    endpoints: import.meta.env.VITE_HOLDFAST_URL,
    endpointsOnly: import.meta.env.VITE_BEHIND_PROXY === "true",
    token: auth.accessToken,
  });
  // Rules escape `%` and `/` when they expand `{sub}`.
  return { user, store, folder: `users/${user.replace(/[%/]/g, encodeURIComponent)}/` };
}

/** Phones give many photos the same name, so each gets a folder. An interrupted upload resumes only under its earlier key. */
export async function newKey({ store, folder }: Library, name: string, size: number | null): Promise<string> {
  // This fails without a token, which the upload then reports.
  const interrupted = await store.unfinished().catch(() => []);
  return interrupted.find(({ key, file }) => key.endsWith(`/${name}`) && file.size === size)?.key ?? `${folder}${crypto.randomUUID()}/${name}`;
}

/** A link outlives its object, and would count towards the user's limit. */
export async function deletePhoto({ store }: Library, { key }: ObjectInfo): Promise<void> {
  const links = (await store.shares.list(key)).filter((link) => link.key === key);
  await Promise.all(links.map((link) => store.shares.revoke(link.id)));
  await store.delete(key);
}
