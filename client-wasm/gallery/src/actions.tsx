/** The buttons of a file, a folder or a selection, and the dialogs that they open. */

import type { ObjectInfo } from "holdfast";
import { useSigner } from "holdfast/react";
import { Download, FolderInput, History, Pencil, Trash2, UserPlus } from "lucide-react";
import { useState } from "react";

import { deleteTask } from "./changes/delete.js";
import { fileSharingText, Mover, moveTask } from "./changes/move.js";
import { IconButton, NameDialog, Sheet } from "./controls.js";
import { zipTask } from "./download.js";
import { HistoryDialog } from "./history.js";
import { isOwn, type Library, mayEdit } from "./library.js";
import { MoveDialog } from "./move-dialog.js";
import { told, usePerform } from "./notices.js";
import { type Item, isFolder, nameOf, parentOf, pathOf } from "./paths.js";
import { People } from "./people.js";
import { useAsk } from "./questions.js";
import { ShareLinks } from "./share-links.js";
import { errorText } from "./text.js";
import { useIsMounted } from "./use-async.js";

interface Props {
  readonly library: Library;
  /** At least one. */
  readonly items: readonly Item[];
  /** Called after a rename or move with the first new path, and after a delete with none. */
  onMoved(path?: string): void;
  /** Called after an undo or a new version, for lists that are not live. */
  onChanged?(): void;
}

type Dialog = "move" | "rename" | "share" | "history";

export function Actions({ library, items, onMoved, onChanged = () => {} }: Props) {
  const perform = usePerform();
  const ask = useAsk();
  const [dialog, setDialog] = useState<Dialog>();
  const close = () => setDialog(undefined);
  const paths = items.map(pathOf);
  const single = items.length === 1 ? items[0] : undefined;
  const file = typeof single === "object" ? single : undefined;
  const mayChange = mayEdit(library) && !paths.includes(library.root);
  const onDelete = () => perform(deleteTask({ library, paths, ask, onDeleted: onMoved, onUndone: onChanged }));
  const onMove = (target: string) => perform(moveTask({ library, paths, target, ask, onMoved: ([first]) => onMoved(first) }));

  return (
    <>
      <div className="actions row">
        {file
          ? <DownloadLink library={library} file={file} />
          : <IconButton icon={Download} label="Download as ZIP" onClick={() => perform(zipTask(library, items))} />}
        {mayChange && <IconButton icon={FolderInput} label="Move" onClick={() => setDialog("move")} />}
        {mayChange && single && <IconButton icon={Pencil} label="Rename" onClick={() => setDialog("rename")} />}
        {mayChange && file && <IconButton icon={History} label="Versions" onClick={() => setDialog("history")} />}
        {mayChange && <IconButton icon={Trash2} label="Delete" onClick={onDelete} />}
        {mayChange && single && isOwn(library) && (
          <button type="button" className="share" aria-label="Share" onClick={() => setDialog("share")}>
            <UserPlus size={18} /><span>Share</span>
          </button>
        )}
      </div>
      {dialog === "move" && <MoveDialog library={library} paths={paths} onMove={onMove} onClose={close} />}
      {dialog === "rename" && single && <RenameDialog library={library} path={pathOf(single)} onMoved={onMoved} onClose={close} />}
      {dialog === "history" && file && <HistoryDialog library={library} file={file} onChanged={onChanged} onClose={close} />}
      {dialog === "share" && single && (
        <Sheet title={`Share ${nameOf(pathOf(single))}`} onClose={close}>
          <People library={library} item={single} />
          <h3>Public links</h3>
          <ShareLinks library={library} item={single} />
        </Sheet>
      )}
    </>
  );
}

function DownloadLink({ library: { store, root }, file }: { library: Library; file: ObjectInfo }) {
  const { signer } = useSigner(store, root);
  const href = signer?.url(file, { download: nameOf(file.key) });
  return <a className="button icon" aria-label="Download" title="Download" href={href}><Download size={18} /></a>;
}

function RenameDialog({ library, path, onMoved, onClose }: { library: Library; path: string; onMoved(path: string): void; onClose(): void }) {
  const perform = usePerform();
  const ask = useAsk();
  const isOpen = useIsMounted();

  async function rename(name: string): Promise<void> {
    const to = parentOf(path) + name + (isFolder(path) ? "/" : "");
    const mover = await Mover.begin({ library, moves: [{ from: path, to }], ask });
    try {
      if (!await mover.move({ from: path, to })) return;
      onMoved(to);
      perform(told({ text: mover.report(`Renamed to “${name}”.`) }));
    } catch (error) {
      if (isOpen.current) throw error;
      // A live listing closes the dialog as soon as the old name is gone.
      perform(told({ text: errorText(error), hasFailed: true }));
    }
  }

  return (
    <NameDialog title="Rename" initial={nameOf(path)} onClose={onClose} onSave={rename}>
      <p>{isFolder(path) ? "People keep their access, and links keep working." : fileSharingText(library)}</p>
    </NameDialog>
  );
}
