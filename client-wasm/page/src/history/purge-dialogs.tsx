/** Confirms what cannot be undone: purging one version, deleted files, or a whole trash. */

import type { Store, TrashEntry, VersionInfo } from "holdfast";
import { useState } from "react";
import { KeyList } from "../files/key-list.js";
import { formatTally, NOTHING, tallyOf, totalOf } from "../files/tally.js";
import { useSession } from "../session/session.js";
import { ActionDialog } from "../ui/dialog.js";
import { formatTime } from "../ui/format.js";
import { Facts } from "../ui/layout.js";
import { purgeKeys } from "./bulk.js";
import { activeRetention, BypassCheckbox, LockBadges, useHasLock } from "./locks.js";
import { checkIdNotReused } from "./reused-id.js";

interface Props {
  store: Store;
  onChanged(): Promise<unknown>;
  onClose(): void;
}

export function PurgeVersionDialog({ store, version, onChanged, onClose }: Props & { version: VersionInfo }) {
  const { role } = useSession();
  const [bypassGovernance, setBypass] = useState(false);
  const { key, versionId, current, deleteMarker, lost, modified } = version;
  const purge = async (signal: AbortSignal) => {
    await checkIdNotReused(store, version);
    await store.versions.purge(key, versionId, { signal, bypassGovernance });
  };
  return (
    <ActionDialog
      title={deleteMarker ? "Purge this delete marker?" : "Purge this version?"}
      confirm="Purge"
      tone="danger"
      action={(signal) => purge(signal).finally(onChanged)}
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

interface TrashProps extends Props {
  /** Nothing else is purged, not even a file that was deleted after these were listed. */
  entries: TrashEntry[];
  /** `empty` words the dialog for the whole trash, and `empty-part` for the start of one that is too long. */
  purpose: "purge" | "empty" | "empty-part";
}

export function PurgeTrashDialog({ store, entries, purpose, onChanged, onClose }: TrashProps) {
  const [purged, setPurged] = useState(NOTHING);
  const [bypassGovernance, setBypass] = useState(false);
  const hasLock = useHasLock(store.bucket);
  const onDone = (key: string) => setPurged((before) => tallyOf([key], before));
  const count = formatTally(tallyOf(entries));
  return (
    <ActionDialog
      title={purpose === "purge" ? `Purge ${count}?` : `Empty the trash of ${count}?`}
      confirm={purpose === "purge" ? "Purge" : "Empty trash"}
      tone="danger"
      progress={totalOf(purged) > 0 && `${formatTally(purged)} purged`}
      action={(signal) => {
        // Another attempt passes over the keys that are gone, and counts them again.
        setPurged(NOTHING);
        return purgeKeys(store, entries, bypassGovernance, { signal, onDone }).finally(onChanged);
      }}
      onClose={onClose}
    >
      <KeyList keys={entries.map(({ key }) => key)} />
      <p>All their versions are removed, including those of earlier files with the same names. This cannot be undone.</p>
      {purpose === "empty-part" && <p>The trash holds more than these. Empty it again for the rest.</p>}
      {hasLock && <BypassCheckbox checked={bypassGovernance} onValue={setBypass} />}
    </ActionDialog>
  );
}
