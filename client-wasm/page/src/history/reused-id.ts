/** Guards the actions on a listed version whose id a later write can take over. */

import type { Store, VersionInfo } from "holdfast";

/** The id of every write that is made while versioning is off or suspended. */
const REUSED_ID = "null";

/** Throws if the id of a listed version now names another write. */
export async function checkIdNotReused(store: Store, listed: VersionInfo): Promise<void> {
  if (listed.versionId !== REUSED_ID) return;
  for await (const version of store.versions.list(listed.key)) {
    if (version.versionId !== REUSED_ID) continue;
    const isSameKind = version.deleteMarker === listed.deleteMarker;
    if (isSameKind && version.modified.getTime() === listed.modified.getTime()) return;
    throw new Error("A later write has replaced this version, so nothing was changed. Check the list.");
  }
}
