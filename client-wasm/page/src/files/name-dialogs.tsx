/** Renaming, and naming a new folder. */

import type { Store } from "holdfast";
import { type EndedSharing, renamePrefix } from "holdfast/folders";
import { useRef, useState } from "react";
import { useSession } from "../session/session.js";
import { navigate } from "../shell/route.js";
import { Field } from "../ui/controls.js";
import { ActionDialog, STAY_OPEN } from "../ui/dialog.js";
import { onConflict } from "../ui/errors.js";
import { plural } from "../ui/format.js";
import { EndingNotice, endsAny } from "./ended-sharing.js";
import { type Entry, keyOf } from "./entry.js";

interface Props {
  store: Store;
  onClose(): void;
}

interface RenameProps extends Props {
  entry: Entry;
  onDone(): void;
  /** Called with all the sharing that has ended so far. */
  onEnded(ended: readonly EndedSharing[]): void;
}

export function RenameDialog({ store, entry, onDone, onEnded, onClose }: RenameProps) {
  const { hasToken } = useSession();
  const from = keyOf(entry);
  const isFolder = typeof entry === "string";
  const [path, setPath] = useState(from);
  const [moved, setMoved] = useState(0);
  const to = isFolder ? withSlash(path) : path;
  const ended = useRef<EndedSharing[]>([]).current;
  const [warning, setWarning] = useState<{ to: string; ending: EndedSharing }>();
  const isWarned = warning?.to === to;
  const rename = async (signal: AbortSignal) => {
    if (isFolder && hasToken && !isWarned) {
      const ending = await renamePrefix(store, from, to, { signal, dryRun: true });
      if (endsAny(ending)) {
        setWarning({ to, ending });
        return STAY_OPEN;
      }
    }
    if (isFolder) {
      const result = await renamePrefix(store, from, to, { signal, onProgress: (now) => setMoved(moved + now.moved) });
      ended.push(result);
      onEnded([...ended]);
      if (result.remaining > 0) throw new Error(`${plural(result.remaining, "item")} arrived meanwhile. Rename again to move the rest.`);
    } else {
      if (to.endsWith("/")) throw new Error("The path must end with a file name.");
      await store.rename(from, to, { signal, ifNoneMatch: "*" }).catch(onConflict(`"${to}" already exists, or the source has changed.`));
    }
    return onDone();
  };
  return (
    <ActionDialog
      title={isFolder ? "Rename folder" : "Rename file"}
      confirm={isWarned ? "Rename anyway" : "Rename"}
      disabled={to === from}
      progress={isFolder && moved > 0 && `${plural(moved, "item")} moved`}
      action={rename}
      onClose={onClose}
    >
      <Field
        label="New path"
        required
        value={path}
        onValue={setPath}
        hint="Change the folders in the path to move it. Existing files are not overwritten."
      />
      {isFolder && hasToken && <small>Grants and links move with the folder. If any cannot, you are asked first.</small>}
      {isWarned && <EndingNotice ended={[warning.ending]} />}
    </ActionDialog>
  );
}

export function NewFolderDialog({ store, folder, onClose }: Props & { folder: string }) {
  const [name, setName] = useState("");
  return (
    <ActionDialog
      title="New folder"
      confirm="Open folder"
      action={async () => navigate("files", store.bucket, folder + withSlash(name))}
      onClose={onClose}
    >
      <Field label="Name" required value={name} onValue={setName} hint="A folder is listed once it contains a file." />
    </ActionDialog>
  );
}

function withSlash(path: string): string {
  return path.endsWith("/") ? path : `${path}/`;
}
