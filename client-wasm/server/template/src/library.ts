/** A user's folder in the store, and the keys of the photos in it. */

import { Store } from "holdfast";

import { bucket, endpoint } from "../deploy.json";
import type { Session } from "./auth/session";

export interface Library {
  readonly store: Store;
  /** The prefix that rules.toml gives to the user. */
  readonly folder: string;
}

export function openLibrary({ id, token }: Session): Library {
  const place = import.meta.env.DEV
    ? { endpoints: import.meta.env.VITE_HOLDFAST_URL, bucket: import.meta.env.VITE_HOLDFAST_BUCKET }
    : { endpoints: endpoint, bucket };
  // Rules escape these two characters in a claim.
  const folder = `users/${id.replace(/[%/]/g, encodeURIComponent)}/`;
  return { store: new Store({ ...place, token }), folder };
}

/** Phones give many photos one name, so each key has a random part. */
export function newKey({ folder }: Library, file: File): string {
  return `${folder}${crypto.randomUUID()}/${file.name}`;
}

export function nameOf(key: string): string {
  return key.slice(key.lastIndexOf("/") + 1);
}

/** Some systems know no media type for an iPhone's photos. */
export function typeOf(file: File): string {
  if (/\.hei[cf]$/i.test(file.name)) return "image/heic";
  return file.type || "application/octet-stream";
}
