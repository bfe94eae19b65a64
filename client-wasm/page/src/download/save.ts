/** Hands files to the browser's download manager. */

import type { Store } from "holdfast";

/** The browser may ask where to save a file before it reads the URL. */
const BLOB_URL_MS = 60_000;

export async function saveObject(store: Store, key: string): Promise<void> {
  follow(await store.signedUrl(key, { download: true }), "");
}

/** A blob's URL has the console's origin, so its type must be one that no browser renders. */
export function saveArchive(archive: Blob, name: string): void {
  const url = URL.createObjectURL(new Blob([archive], { type: "application/zip" }));
  follow(url, name);
  setTimeout(() => URL.revokeObjectURL(url), BLOB_URL_MS);
}

function follow(href: string, download: string): void {
  // In another tab, so that neither an error page nor the unload warning interrupts uploads.
  Object.assign(document.createElement("a"), { href, download, target: "_blank", rel: "noopener" }).click();
}
