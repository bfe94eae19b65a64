/** Renaming, and naming a new folder. */

import type { Store } from "holdfast";
import { renamePrefix } from "holdfast/folders";
import { useState } from "react";
import { useSession } from "../session/session.js";
import { navigate } from "../shell/route.js";
import { Field } from "../ui/controls.js";
import { ActionDialog } from "../ui/dialog.js";
import { onConflict } from "../ui/errors.js";
import { plural } from "../ui/format.js";
import { type Entry, keyOf } from "./entry.js";

interface Props {
  store: Store;
  onClose(): void;
}

export function RenameDialog({ store, entry, onDone, onClose }: Props & { entry: Entry; onDone(): void }) {
  const { hasToken } = useSession();
  const from = keyOf(entry);
  const isFolder = typeof entry === "string";
  const [path, setPath] = useState(from);
  const [moved, setMoved] = useState(0);
  const to = isFolder ? withSlash(path) : path;
  const rename = async (signal: AbortSignal) => {
    if (isFolder) {
      const { remaining } = await renamePrefix(store, from, to, { signal, onProgress: (now) => setMoved(moved + now.moved) });
      if (remaining > 0) throw new Error(`${plural(remaining, "file")} arrived meanwhile. Rename again to move the rest.`);
    } else {
      if (to.endsWith("/")) throw new Error("The path must end with a file name.");
      await store.rename(from, to, { signal, ifNoneMatch: "*" }).catch(onConflict(`"${to}" already exists, or the source has changed.`));
    }
    onDone();
  };
  return (
    <ActionDialog
      title={isFolder ? "Rename folder" : "Rename file"}
      confirm="Rename"
      disabled={to === from}
      progress={isFolder && moved > 0 && `${plural(moved, "file")} moved`}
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
      {isFolder && hasToken && <small>Grants that you made move with the folder. Other grants, open invitations and links end.</small>}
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
