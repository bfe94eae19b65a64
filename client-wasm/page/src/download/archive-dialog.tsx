import { useQuery } from "@tanstack/react-query";
import type { Store } from "holdfast";
import { safeName } from "holdfast/folders";
import { useId, useState } from "react";
import { type Entry, nameOf } from "../files/entry.js";
import { tallyOf } from "../files/tally.js";
import { ActionDialog } from "../ui/dialog.js";
import { formatBytes, plural } from "../ui/format.js";
import { ErrorNotice, Loading, Notice } from "../ui/states.js";
import { buildArchive, LIMITS, planArchive } from "./archive.js";
import { saveArchive } from "./save.js";

/** Chunks arrive far more often than the progress needs rendering. */
const PROGRESS_INTERVAL_MS = 100;

interface Props {
  store: Store;
  folder: string;
  entries: Entry[];
  onClose(): void;
}

export function ArchiveDialog({ store, folder, entries, onClose }: Props) {
  const named = entries.length === 1 ? entries[0] : folder;
  const name = `${safeName(named ? nameOf(named) : store.bucket)}.zip`;
  const [loaded, setLoaded] = useState<number>();
  const { data: plan, error, isPending } = useQuery({
    queryKey: ["archive", useId()],
    queryFn: ({ signal }) => planArchive(store, folder, entries, signal),
    gcTime: 0,
    staleTime: Infinity,
  });
  const download = async (signal: AbortSignal) => {
    if (plan === undefined) return;
    let shownAt = -Infinity;
    const onProgress = (bytes: number) => {
      if (performance.now() - shownAt < PROGRESS_INTERVAL_MS) return;
      shownAt = performance.now();
      setLoaded(bytes);
    };
    setLoaded(0);
    const archive = await buildArchive(store, plan, { signal, onProgress }).finally(() => setLoaded(undefined));
    if (!signal.aborted) saveArchive(archive, name);
  };
  return (
    <ActionDialog
      title={`Download ${name}`}
      confirm="Download"
      cancel="Cancel"
      disabled={plan === undefined}
      action={download}
      onClose={onClose}
    >
      {isPending && <Loading label="Listing files…" />}
      {plan && (
        <div>
          <strong>
            {plural(tallyOf(plan.members).files, "file")}, {formatBytes(plan.bytes)}
          </strong>
          {loaded !== undefined && (
            <>
              <progress aria-label="Downloaded" value={loaded} max={plan.bytes} />
              <small>{formatBytes(loaded)} downloaded</small>
            </>
          )}
        </div>
      )}
      {plan !== undefined && plan.renamed > 0 && (
        <Notice tone="neutral">{plural(plan.renamed, "file")} will be renamed to suit every file system.</Notice>
      )}
      <p className="muted">An archive holds up to {LIMITS}.</p>
      <ErrorNotice error={error} />
    </ActionDialog>
  );
}
