/** All of the gallery's storage code. The nodes enforce `rules.toml`. */

import { type ObjectInfo, type Quota, Store, type Watch } from "holdfast";

import { accessToken } from "./auth.js";

const DAY_MS = 86_400_000;
const store = new Store({ bucket: "gallery", endpoints: import.meta.env.VITE_HOLDFAST_URL, token: accessToken });

/** Rules escape `%` and `/` when they expand `{sub}`. */
const folderOf = (user: string): string => `users/${user.replace(/[%/]/g, encodeURIComponent)}/`;

/** The user's photos, and then every change from any device. */
export function watchPhotos(user: string): Watch {
  return store.watch(folderOf(user));
}

export async function quotaOf(user: string): Promise<Quota | undefined> {
  return (await store.usage(folderOf(user))).quota;
}

/** Never replaces a photo of the same name. */
export function uploadPhoto(user: string, file: File, onProgress: (fraction: number) => void): Promise<ObjectInfo> {
  return store.put(folderOf(user) + file.name, file, {
    ifNoneMatch: "*",
    onProgress: ({ loaded, total }) => onProgress(loaded / (total || 1)),
  });
}

/** Works without sign-in, for `<img>` and for sharing. */
export function photoUrl(key: string): Promise<string> {
  return store.signedUrl(key, { expiresIn: DAY_MS });
}

export function deletePhoto(key: string): Promise<boolean> {
  return store.delete(key);
}
