/** Confirms what cannot be undone: purging one version, deleted files, or a whole trash. */

import type { Store, TrashEntry, VersionInfo } from "holdfast";
import { useState } from "react";
import { KeyList } from "../files/key-list.js";
import { formatTally, NOTHING, tallyOf, totalOf } from "../files/tally.js";
import { useSession } from "../session/session.js";
import { ActionDialog } from "../ui/dialog.js";
import { formatTime, plural } from "../ui/format.js";
import { Facts } from "../ui/layout.js";
import { purgeKeys } from "./bulk.js";
import { activeRetention, BypassCheckbox, LockBadges, useHasLock } from "./locks.js";

interface Props {
  store: Store;
  onChanged(): Promise<unknown>;
  onClose(): void;
}

export function PurgeVersionDialog({ store, version, onChanged, onClose }: Props & { version: VersionInfo }) {
  const { role } = useSession();
  const [bypassGovernance, setBypass] = useState(false);
  const { key, versionId, current, deleteMarker, lost, modified } = version;
  return (
    <ActionDialog
      title={deleteMarker ? "Purge this delete marker?" : "Purge this version?"}
      confirm="Purge"
      tone="danger"
      action={(signal) => store.versions.purge(key, versionId, { signal, bypassGovernance }).finally(onChanged)}
      onClose={onClose}
    >
      <Facts facts={{ File: key, Version: versionId, Written: lost ? undefined : formatTime(modified) }} />
      <LockBadges version={version} />
      <p>{current && "The next older version, if there is one, becomes current. "}This cannot be undone.</p>
      {role === "admin" && activeRetention(version)?.mode === "governance" && (
        <BypassCheckbox checked={bypassGovernance} onValue={setBypass} />
      )}
    </ActionDialog>
  );
}

/** Without `entries` it empties the trash under the prefix. */
export function PurgeTrashDialog({ store, prefix, entries, onChanged, onClose }: Props & { prefix: string; entries?: TrashEntry[] }) {
  const [purged, setPurged] = useState(NOTHING);
  // Emptying the trash reports no keys, so its count includes folder markers.
  const [emptied, setEmptied] = useState(0);
  const [bypassGovernance, setBypass] = useState(false);
  const hasLock = useHasLock(store.bucket);
  const purge = (signal: AbortSignal) =>
    entries
      ? purgeKeys(store, entries, bypassGovernance, { signal, onDone: (key) => setPurged((before) => tallyOf([key], before)) })
      : store.trash.empty(prefix, { signal, bypassGovernance, all: true, onProgress: (soFar) => setEmptied(emptied + soFar.purged) });
  return (
    <ActionDialog
      title={entries ? `Purge ${formatTally(tallyOf(entries))}?` : `Empty the trash of ${store.bucket}/${prefix}?`}
      confirm={entries ? "Purge" : "Empty trash"}
      tone="danger"
      progress={totalOf(purged) + emptied > 0 && `${entries ? formatTally(purged) : plural(emptied, "item")} purged`}
      action={(signal) => purge(signal).finally(onChanged)}
      onClose={onClose}
    >
      {entries && <KeyList keys={entries.map(({ key }) => key)} />}
      <p>
        {entries ? "All their versions are removed." : "Every deleted file here is removed with all its versions, also in subfolders."}{" "}
        This cannot be undone.
      </p>
      {hasLock && <BypassCheckbox checked={bypassGovernance} onValue={setBypass} />}
    </ActionDialog>
  );
}
