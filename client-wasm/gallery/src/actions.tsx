/** Download, rename, delete and share, for a file or a folder. */

import type { ObjectInfo, Store } from "holdfast";
import { zip } from "holdfast/folders";
import { useSigner } from "holdfast/react";
import { Download, Pencil, Trash2, UserPlus } from "lucide-react";
import { useState } from "react";

import { IconButton, NameDialog, Problem, Sheet } from "./controls.js";
import { isFolder, type Library, mayEdit, remove, rename } from "./library.js";
import { People } from "./people.js";
import { ShareLinks } from "./share-links.js";
import { grantText, nameOf } from "./text.js";
import { useAction } from "./use-async.js";

interface Props {
  readonly library: Library;
  /** A file, or a folder's prefix. */
  readonly item: ObjectInfo | string;
  /** With the new path, or with none after a delete. */
  onMoved(path?: string): void;
}

export function Actions({ library, item, onMoved }: Props) {
  const { store, root, grant } = library;
  const path = typeof item === "string" ? item : item.key;
  const name = nameOf(path);
  const { signer } = useSigner(store, root);
  const { run, isBusy, error } = useAction();
  const [dialog, setDialog] = useState<"rename" | "share">();
  const close = () => setDialog(undefined);
  const onDelete = () => confirm(`Delete ${name} for everybody?`) && run(() => remove(library, path).then(() => onMoved()));
  return (
    <>
      <div className="row">
        {grant && isFolder(path) && <small className="name">{grantText(grant)}</small>}
        {isFolder(path)
          ? <IconButton icon={Download} label="Download as ZIP" disabled={isBusy} onClick={() => run(() => saveZip(store, path))} />
          : <a className="button icon" aria-label="Download" title="Download" href={signer?.url(item, { download: name })}><Download size={18} /></a>}
        {path !== root && mayEdit(library) && (
          <>
            <IconButton icon={Pencil} label="Rename" disabled={isBusy} onClick={() => setDialog("rename")} />
            <IconButton icon={Trash2} label="Delete" disabled={isBusy} onClick={onDelete} />
            {!grant && <button type="button" onClick={() => setDialog("share")}><UserPlus size={18} /> Share</button>}
          </>
        )}
      </div>
      <Problem error={error} />
      {dialog === "rename" && (
        <NameDialog title="Rename" initial={name} onClose={close} onSave={(to) => rename(library, path, to).then(onMoved)}>
          <p>{isFolder(path) ? "People keep their access, and links keep working." : "If it is shared on its own, that sharing stops working."}</p>
        </NameDialog>
      )}
      {dialog === "share" && (
        <Sheet title={`Share ${name}`} onClose={close}>
          <People library={library} item={item} />
          <h3>Public links</h3>
          <ShareLinks library={library} item={item} />
        </Sheet>
      )}
    </>
  );
}

/** The quota bounds the Blob. For larger folders, pipe the stream into a file from `showSaveFilePicker`. */
async function saveZip(store: Store, folder: string): Promise<void> {
  const href = URL.createObjectURL(await new Response(zip(store, folder)).blob());
  Object.assign(document.createElement("a"), { href, download: `${nameOf(folder)}.zip` }).click();
  // Safari reads it only once the user has allowed the download.
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
