/** Shows and changes a version's retention and legal hold. */

import type { Retention, Store, VersionInfo } from "holdfast";
import { useState } from "react";
import { settingsOf } from "../buckets/settings.js";
import { useBuckets } from "../buckets/use-buckets.js";
import { useSession } from "../session/session.js";
import { Checkbox, Field, Select } from "../ui/controls.js";
import { ActionDialog } from "../ui/dialog.js";
import { formatDate, localTime, sentence } from "../ui/format.js";
import { Badge, Notice } from "../ui/states.js";

const MODES = { none: "None", governance: "Governance", compliance: "Compliance" };
type Mode = keyof typeof MODES;

/** False unless the user is an administrator: nobody else can read the settings. */
export function useHasLock(bucket: string): boolean {
  const { data } = useBuckets(useSession().role === "admin");
  return Boolean(settingsOf(data?.find(({ name }) => name === bucket)?.config ?? "")?.lock);
}

/** By the browser's clock, so only for display. */
export function activeRetention({ retention }: VersionInfo): Retention | undefined {
  return retention && retention.until > new Date() ? retention : undefined;
}

export function LockBadges({ version }: { version: VersionInfo }) {
  const retention = activeRetention(version);
  if (!retention && !version.legalHold) return null;
  return (
    <div className="row wrap">
      {retention && (
        <Badge>
          {sentence(retention.mode)} until {formatDate(retention.until)}
        </Badge>
      )}
      {version.legalHold && <Badge>Legal hold</Badge>}
    </div>
  );
}

export function BypassCheckbox(props: { checked: boolean; onValue(value: boolean): void }) {
  return <Checkbox label="Bypass governance retention" {...props} />;
}

interface Props {
  store: Store;
  version: VersionInfo;
  onChanged(): Promise<void>;
  onClose(): void;
}

export function LockDialog({ store, version, onChanged, onClose }: Props) {
  const { role } = useSession();
  const [before] = useState(() => {
    const retention = activeRetention(version);
    return { mode: (retention?.mode ?? "none") as Mode, until: retention ? localTime(retention.until) : "" };
  });
  const [mode, setMode] = useState(before.mode);
  const [until, setUntil] = useState(before.until);
  const [legalHold, setLegalHold] = useState(version.legalHold);
  const [bypassGovernance, setBypass] = useState(false);
  const isRetentionChanged = mode !== before.mode || (mode !== "none" && until !== before.until);
  const save = async (signal: AbortSignal) => {
    // The field has no milliseconds, and dropping them would shorten the retention.
    const date = until === before.until && version.retention ? version.retention.until : new Date(until);
    await store.versions.setLock(version.key, {
      signal,
      versionId: version.versionId,
      bypassGovernance,
      ...(isRetentionChanged && { retention: mode === "none" ? null : { mode, until: date } }),
      ...(legalHold !== version.legalHold && { legalHold }),
    });
    await onChanged();
  };
  return (
    <ActionDialog
      title="Retention and legal hold"
      confirm="Save"
      disabled={!isRetentionChanged && legalHold === version.legalHold}
      action={save}
      onClose={onClose}
    >
      <p>This version cannot be purged and does not expire while it has either.</p>
      <Select<Mode> label="Retention" value={mode} options={Object.keys(MODES) as Mode[]} labels={MODES} onValue={setMode} />
      {mode !== "none" && <Field label="Until" type="datetime-local" step={1} required value={until} onValue={setUntil} />}
      {mode === "compliance" && <Notice tone="warn">Nobody can shorten or remove compliance retention, not even an administrator.</Notice>}
      {before.mode === "governance" && role === "admin" && <BypassCheckbox checked={bypassGovernance} onValue={setBypass} />}
      <Checkbox label="Legal hold" checked={legalHold} onValue={setLegalHold} />
    </ActionDialog>
  );
}
