import { useQuery } from "@tanstack/react-query";
import type { ConditionFailedError, ObjectInfo, Store } from "holdfast";
import { type EndedSharing, type Unshared, unshare } from "holdfast/folders";
import { useRef, useState } from "react";
import type { SeenVersion } from "../history/bulk.js";
import { type Undoable, undoableDelete } from "../history/undo-bar.js";
import { isInTrash, useVersioning, type Versioning } from "../history/versioning.js";
import { useSession } from "../session/session.js";
import { ActionDialog } from "../ui/dialog.js";
import { codeOf } from "../ui/errors.js";
import { plural } from "../ui/format.js";
import { EndingNotice, endsAny } from "./ended-sharing.js";
import { type Entry, keyOf } from "./entry.js";
import { KeyList } from "./key-list.js";
import { formatTally, NOTHING, tallyOf, totalOf } from "./tally.js";

/** Keys between progress reports. */
const BATCH_KEYS = 250;
const CONSEQUENCES: Record<Versioning | "pending" | "error", string> = {
  enabled: "This can be undone: deleted files go to the trash.",
  suspended: "This may be final: versioning is suspended, so only versions written while it was enabled are kept.",
  off: "This cannot be undone.",
  unsupported: "This cannot be undone.",
  denied: "Your access does not show whether this bucket has a trash. If it has one, you or an administrator can undo this.",
  pending: "Checking whether this can be undone…",
  error: "This may be final: the check for a trash failed.",
};

interface Props {
  store: Store;
  prefix: string;
  entries: Entry[];
  onDone(): void;
  /** Also called after an error or a stop, for the files deleted until then. */
  onUndoable(undoable: Undoable | undefined): void;
  /** Called with all the sharing that has ended so far. */
  onEnded(ended: readonly EndedSharing[]): void;
  onClose(): void;
}

export function DeleteDialog({ store, prefix, entries, onDone, onUndoable, onEnded, onClose }: Props) {
  const { hasToken } = useSession();
  const folders = entries.filter((entry) => typeof entry === "string");
  const [progress, setProgress] = useState(NOTHING);
  const deleted = useRef<SeenVersion[]>([]).current;
  const ended = useRef<EndedSharing[]>([]).current;
  const query = useVersioning(store, prefix);
  const state = query.isFetching ? "pending" : query.isSuccess ? query.data : "error";
  const endSharing = async (folder: string) => {
    // Without a signal: the report needs the outcome.
    const result = await unshare(store, folder);
    ended.push(result);
    onEnded([...ended]);
    return result;
  };
  const remove = async (signal: AbortSignal) => {
    const versioning = state === "pending" ? (await query.refetch({ cancelRefetch: false })).data : state;
    const changed: string[] = [];
    // A second try must not touch a new file under a key that the first one deleted.
    const deletedKeys = new Set(deleted.map(({ key }) => key));
    const isLeft = (entry: Entry) => !deletedKeys.has(keyOf(entry));
    try {
      for await (const files of batchesOf(store, entries.filter(isLeft), endSharing, signal)) {
        signal.throwIfAborted();
        // Without the signal: an undo needs the outcome for every key.
        const results = await Promise.allSettled(files.map((file) => deleteSeen(store, file)));
        const outcomes = results.map((result) => (result.status === "fulfilled" ? result.value : undefined));
        const done = files.filter((_, at) => outcomes[at] === "deleted");
        changed.push(...files.filter((_, at) => outcomes[at] === "changed").map(keyOf));
        deleted.push(...done.map(({ key, modified, hash }) => ({ key, modified, hash })));
        setProgress((before) => tallyOf(done, before));
        const errors = results.flatMap((result) => (result.status === "rejected" ? [result.reason as unknown] : []));
        if (errors.length > 0) throw errors.find((error) => codeOf(error) === "outcome-unknown") ?? errors[0];
      }
    } finally {
      if (deleted[0] !== undefined) {
        const isKept = versioning === "denied" ? await isInTrash(store, deleted[0].key) : versioning === "enabled";
        onUndoable(isKept ? undoableDelete(store, deleted) : undefined);
      }
    }
    if (changed.length > 0) throw new Error(changedMessage(changed));
    onDone();
  };
  return (
    <ActionDialog
      title={`Delete ${plural(entries.length, "item")}?`}
      confirm="Delete"
      tone="danger"
      progress={totalOf(progress) > 0 && `${formatTally(progress)} deleted`}
      action={remove}
      onClose={onClose}
    >
      <KeyList keys={entries.map(keyOf)} />
      <p aria-live="polite">
        {folders.length > 0 && "Folders are deleted with everything in them. "}
        {CONSEQUENCES[state]}
      </p>
      {hasToken && folders.length > 0 && <SharingPreview store={store} folders={folders} />}
    </ActionDialog>
  );
}

function SharingPreview({ store, folders }: { store: Store; folders: string[] }) {
  const { data, isPending } = useQuery({
    queryKey: ["unshare", store.bucket, folders],
    queryFn: async ({ signal }) => {
      const results: Unshared[] = [];
      for (const folder of folders) results.push(await unshare(store, folder, { dryRun: true, signal }));
      return results;
    },
    gcTime: 0,
  });
  if (data === undefined) return <small>All grants and links in these folders end for good. {isPending ? "Looking for them…" : "They could not be listed."}</small>;
  const keepsAny = data.some(({ kept }) => kept > 0);
  return (
    <>
      <EndingNotice ended={data} />
      {keepsAny && <small>Some sharing here ends only if all of its files can be deleted.</small>}
      {!keepsAny && !data.some(endsAny) && <small>No grant or link will end.</small>}
    </>
  );
}

/** Deletes only the version that was listed, which is also the one that an undo looks for. */
async function deleteSeen(store: Store, { key, version }: ObjectInfo): Promise<"deleted" | "gone" | "changed"> {
  try {
    return (await store.delete(key, { ifMatch: version })) ? "deleted" : "gone";
  } catch (error) {
    if (codeOf(error) !== "condition-failed") throw error;
    return (error as ConditionFailedError).currentVersion === null ? "gone" : "changed";
  }
}

function changedMessage([first, ...others]: readonly string[]): string {
  const subject = others.length === 0 ? `"${first}" has changed and was` : `"${first}" and ${plural(others.length, "other file")} have changed and were`;
  return `${subject} not deleted. Close this dialog, and check before you delete again.`;
}

/** The selected files, and then those in the selected folders. Each folder's sharing ends as in `deletePrefix`, which tells no keys to undo. */
async function* batchesOf(
  store: Store, entries: Entry[], endSharing: (folder: string) => Promise<Unshared>, signal: AbortSignal,
): AsyncGenerator<readonly ObjectInfo[]> {
  const files = entries.filter((entry) => typeof entry !== "string");
  for (let at = 0; at < files.length; at += BATCH_KEYS) yield files.slice(at, at + BATCH_KEYS);
  for (const folder of entries.filter((entry) => typeof entry === "string")) {
    signal.throwIfAborted();
    const { kept } = await endSharing(folder);
    for await (const { objects } of store.list(folder, { signal, pageSize: BATCH_KEYS }).pages()) yield objects;
    if (kept > 0 && (await endSharing(folder)).kept > 0) {
      throw new Error(`${folder} is still shared, since it got new files meanwhile or you may not delete there.`);
    }
  }
}
