/** Counts files apart from folder markers, the empty objects with a final slash by which S3 clients keep a folder. */

import { plural } from "../ui/format.js";

export interface Tally {
  readonly files: number;
  readonly markers: number;
}

export const NOTHING: Tally = { files: 0, markers: 0 };

export function isFolderMarker(key: string): boolean {
  return key.endsWith("/");
}

/** Adds keys, or objects with keys, to an earlier tally. */
export function tallyOf(items: Iterable<string | { readonly key: string }>, earlier = NOTHING): Tally {
  let { files, markers } = earlier;
  for (const item of items) {
    if (isFolderMarker(typeof item === "string" ? item : item.key)) markers += 1;
    else files += 1;
  }
  return { files, markers };
}

export function totalOf({ files, markers }: Tally): number {
  return files + markers;
}

/** Such as "2 files", or "2 files and 1 folder marker". */
export function formatTally({ files, markers }: Tally): string {
  if (markers === 0) return plural(files, "file");
  const ofMarkers = plural(markers, "folder marker");
  return files === 0 ? ofMarkers : `${plural(files, "file")} and ${ofMarkers}`;
}
