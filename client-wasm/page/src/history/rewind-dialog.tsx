/** Puts a folder back as it was at a time. A dry run for that time must come first. */

import { useQuery } from "@tanstack/react-query";
import type { RewindChange, RewindResult, Store } from "holdfast";
import { useRef, useState } from "react";
import { formatTally, NOTHING, type Tally, tallyOf, totalOf } from "../files/tally.js";
import { Button, Field } from "../ui/controls.js";
import { ActionDialog, InfoDialog } from "../ui/dialog.js";
import { messageOf } from "../ui/errors.js";
import { formatNumber, formatTime, localTime, plural } from "../ui/format.js";
import { Badge, ErrorNotice, Loaded, Notice } from "../ui/states.js";
import type { Undoable } from "./undo-bar.js";
import { NoVersions, useVersioning } from "./versioning.js";

const CHANGES_SHOWN = 100;
const HOUR_MS = 3_600_000;
const ACTIONS = {
  restore: <Badge tone="good">Restore</Badge>,
  delete: <Badge tone="warn">Delete</Badge>,
  gone: <Badge>Not kept</Badge>,
  fail: <Badge tone="bad">Refused</Badge>,
};

interface Props {
  store: Store;
  prefix: string;
  onUndoable(undoable: Undoable): void;
  onClose(): void;
}

export function RewindDialog(props: Props) {
  const { store, prefix, onClose } = props;
  const query = useVersioning(store, prefix);
  const title = `Restore ${store.bucket}/${prefix} to a time`;
  if (query.data === "enabled") return <Rewind title={title} {...props} />;
  return (
    <InfoDialog title={title} onClose={onClose}>
      <Loaded query={query}>
        {(versioning) => versioning !== "enabled" && <NoVersions bucket={store.bucket} versioning={versioning} />}
      </Loaded>
    </InfoDialog>
  );
}

function Rewind({ title, store, prefix, onUndoable, onClose }: Props & { title: string }) {
  const [time, setTime] = useState(() => localTime(new Date(Date.now() - HOUR_MS)));
  const [checked, setChecked] = useState(0);
  const [changed, setChanged] = useState(NOTHING);
  const [isRunning, setRunning] = useState(false);
  // Of the first attempt, so that an undo also covers what it changed before an error.
  const began = useRef<Date>(undefined);
  const preview = useQuery({
    queryKey: ["rewind", store.bucket, prefix, time],
    queryFn: async ({ signal }) => {
      const changes: RewindChange[] = [];
      const counts = await store.versions.rewind(prefix, new Date(time), {
        signal,
        dryRun: true,
        onChange: (change) => changes.length < CHANGES_SHOWN && changes.push(change),
        onProgress: (soFar) => setChecked(differing(soFar) + soFar.unchanged),
      });
      return { counts, changes };
    },
    enabled: false,
    gcTime: 0,
  });
  const restore = async (signal: AbortSignal) => {
    let count = changed;
    setRunning(true);
    try {
      const { gone } = await rewind(store, prefix, new Date(time), {
        signal,
        onBegan(start) {
          began.current ??= start;
        },
        onKey(key) {
          count = tallyOf([key], count);
          setChanged(count);
        },
      });
      const skipped = totalOf(gone) > 0 ? ` ${notKept(gone)}` : "";
      onUndoable(undoable(`Restored to ${formatTime(new Date(time))}: ${formatTally(count)} changed.${skipped}`));
    } catch (error) {
      // A page that was cut off may have changed files that were never reported.
      if (began.current) onUndoable(undoable(`The restore to ${formatTime(new Date(time))} is incomplete.`));
      throw error;
    } finally {
      setRunning(false);
    }
  };
  const undoable = (outcome: string): Undoable => {
    const before = began.current ?? new Date();
    return {
      message: `${outcome} Undo returns the whole folder to ${formatTime(before)}.`,
      async undo(signal, onKey) {
        const { gone } = await rewind(store, prefix, before, { signal, onKey });
        if (totalOf(gone) > 0) throw new Error(notKept(gone));
      },
    };
  };
  const plan = preview.isSuccess && !preview.isFetching ? preview.data : undefined;
  const planned = plan ? plan.counts.restored + plan.counts.deleted : 0;
  return (
    <ActionDialog
      title={title}
      confirm="Restore"
      disabled={planned === 0}
      progress={totalOf(changed) > 0 && `${formatTally(changed)} changed`}
      action={restore}
      onClose={onClose}
    >
      <p>Files get their content of that time back, and newer files move to the trash. Subfolders are included.</p>
      <div className="pair wrap">
        <Field label="Local time" type="datetime-local" step={1} required readOnly={isRunning} value={time} onValue={setTime} />
        <Button disabled={time === "" || isRunning} busy={preview.isFetching} onClick={() => preview.refetch()}>
          Preview changes
        </Button>
      </div>
      {preview.isFetching && <small role="status">{plural(checked, "item")} checked so far.</small>}
      <ErrorNotice error={preview.error} />
      {plan && <Plan {...plan} />}
      {isRunning && <progress aria-label="Restored" value={totalOf(changed)} max={planned} />}
    </ActionDialog>
  );
}

function Plan({ counts, changes }: { counts: RewindResult; changes: readonly RewindChange[] }) {
  const { restored, deleted, unchanged, gone } = counts;
  if (differing(counts) === 0) return <Notice tone="neutral">Nothing has changed since then.</Notice>;
  const failure = changes.find((change) => change.action === "fail");
  return (
    <>
      <strong role="status">
        {formatNumber(restored)} to restore, {formatNumber(deleted)} to delete, {formatNumber(unchanged)} unchanged
      </strong>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it */}
      <ul className="changes" aria-label="Changes" tabIndex={0}>
        {changes.map(({ key, action }) => (
          <li key={key} className="row">
            <span className="grow mono">{key}</span>
            {ACTIONS[action]}
          </li>
        ))}
        {differing(counts) > changes.length && <li>and {formatNumber(differing(counts) - changes.length)} more</li>}
      </ul>
      {gone > 0 && <Notice tone="warn">{plural(gone, "item")} cannot be restored: the version of that time is no longer kept.</Notice>}
      {counts.failed > 0 && (
        <Notice tone="warn">
          {plural(counts.failed, "item")} would be refused. {failure && messageOf(failure.error)}
        </Notice>
      )}
    </>
  );
}

function differing({ restored, deleted, gone, failed }: RewindResult): number {
  return restored + deleted + gone + failed;
}

function notKept(gone: Tally): string {
  return `${formatTally(gone)} could not be restored: the version of that time is no longer kept.`;
}

interface RewindOptions {
  signal: AbortSignal;
  /** Called with each key that was changed. */
  onKey(key: string): void;
  /** Called after each page, with the cluster's time at the start. */
  onBegan?(began: Date): void;
}

/** Resolves to the count of keys whose version of that time is gone. Rejects at the end if any key was refused. */
async function rewind(store: Store, prefix: string, time: Date, { signal, onKey, onBegan }: RewindOptions) {
  let gone = NOTHING;
  let refused = NOTHING;
  let refusal: unknown;
  await store.versions.rewind(prefix, time, {
    signal,
    onChange(change) {
      if (change.action === "restore" || change.action === "delete") onKey(change.key);
      if (change.action === "gone") gone = tallyOf([change.key], gone);
      if (change.action !== "fail") return;
      refused = tallyOf([change.key], refused);
      refusal ??= change.error;
    },
    onProgress: ({ began }) => onBegan?.(began),
  });
  if (totalOf(refused) > 0) throw new Error(`${formatTally(refused)} could not be changed. ${messageOf(refusal)}`);
  return { gone };
}
