import type { Store } from "holdfast";
import { useState } from "react";
import { ActionDialog } from "../ui/dialog.js";
import { formatNumber, plural } from "../ui/format.js";
import { type Entry, keyOf } from "./entry.js";

const NAMES_SHOWN = 6;
/** Keys between progress reports. */
const BATCH_KEYS = 250;

interface Props {
  store: Store;
  entries: Entry[];
  onDone(): void;
  onClose(): void;
}

export function DeleteDialog({ store, entries, onDone, onClose }: Props) {
  const [progress, setProgress] = useState(0);
  const folders = entries.filter((entry) => typeof entry === "string");
  const remove = async (signal: AbortSignal) => {
    const keys = entries.filter((entry) => typeof entry !== "string").map(keyOf);
    let count = progress;
    for (let at = 0; at < keys.length; at += BATCH_KEYS) {
      const results = await store.deleteMany(keys.slice(at, at + BATCH_KEYS), { signal });
      count += results.filter((result) => result.ok && result.value).length;
      setProgress(count);
      const failure = results.find((result) => !result.ok);
      if (failure) throw failure.error;
    }
    for (const folder of folders) {
      count += await store.deletePrefix(folder, { signal, onProgress: ({ deleted }) => setProgress(count + deleted) });
    }
    onDone();
  };
  return (
    <ActionDialog
      title={`Delete ${plural(entries.length, "item")}?`}
      confirm="Delete"
      tone="danger"
      progress={progress > 0 && `${plural(progress, "file")} deleted`}
      action={remove}
      onClose={onClose}
    >
      <ul className="notice neutral mono">
        {entries.slice(0, NAMES_SHOWN).map((entry) => (
          <li key={keyOf(entry)}>{keyOf(entry)}</li>
        ))}
        {entries.length > NAMES_SHOWN && <li>and {formatNumber(entries.length - NAMES_SHOWN)} more</li>}
      </ul>
      <p>{folders.length > 0 && "Folders are deleted with everything in them. "}This cannot be undone.</p>
    </ActionDialog>
  );
}
