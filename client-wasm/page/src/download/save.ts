/** Hands files to the browser's download manager. */

import type { ObjectVersion, Store } from "holdfast";
import { nameOf } from "../files/entry.js";
import { formatBytes } from "../ui/format.js";
import { BLOB_BYTES_MAX, blobOf } from "./blob.js";

/** The browser may ask where to save a file before it reads the URL. */
const BLOB_URL_MS = 60_000;

export async function saveObject(store: Store, key: string): Promise<void> {
  follow(await store.signedUrl(key, { download: true }), "");
}

/** No signed URL names an old version, so it passes through the page. */
export async function saveVersion(store: Store, version: ObjectVersion): Promise<void> {
  if (version.size > BLOB_BYTES_MAX) {
    throw new Error(`The console downloads versions of up to ${formatBytes(BLOB_BYTES_MAX)}. Use the command line, or restore it first.`);
  }
  const { body } = await store.versions.get(version.key, version.versionId);
  saveBlob(body ? await blobOf(body) : new Blob(), nameOf(version), "application/octet-stream");
}

export function saveArchive(archive: Blob, name: string): void {
  saveBlob(archive, name, "application/zip");
}

/** A blob's URL has the console's origin, so its type must be one that no browser renders. */
function saveBlob(blob: Blob, name: string, type: "application/zip" | "application/octet-stream"): void {
  const url = URL.createObjectURL(new Blob([blob], { type }));
  follow(url, name);
  setTimeout(() => URL.revokeObjectURL(url), BLOB_URL_MS);
}

function follow(href: string, download: string): void {
  // In another tab, so that neither an error page nor the unload warning interrupts uploads.
  Object.assign(document.createElement("a"), { href, download, target: "_blank", rel: "noopener" }).click();
}
