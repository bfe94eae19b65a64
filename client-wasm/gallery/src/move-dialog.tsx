/** The folder picker of "Move". */

import { useListing } from "holdfast/react";
import { ChevronRight, Folder, FolderPlus } from "lucide-react";
import { useRef, useState } from "react";

import { NewFolderDialog } from "./add-files.js";
import { fileSharingText } from "./changes/move.js";
import { closeModal, Problem, Sheet, Spinner } from "./controls.js";
import { folderName, type Library } from "./library.js";
import { byName } from "./listing/order.js";
import { commonFolder, isFolder, nameOf, parentOf, trailOf } from "./paths.js";
import { itemsText } from "./text.js";
import { useSubfolders } from "./use-subfolders.js";

interface Props {
  readonly library: Library;
  /** The files and folders to move. */
  readonly paths: readonly string[];
  onMove(target: string): void;
  onClose(): void;
}

export function MoveDialog({ library, paths, onMove, onClose }: Props) {
  const [target, setTarget] = useState(() => commonFolder(paths));
  const [isCreating, setCreating] = useState(false);
  const { prefixes, status, error } = useListing(library.store, target, { delimiter: "/" });
  const folders = useSubfolders({ library, folder: target, prefixes });
  const list = useRef<HTMLUListElement>(null);
  const isThereAlready = paths.every((path) => parentOf(path) === target);

  function open(folder: string): void {
    setTarget(folder);
    // The button that had the focus is about to disappear.
    list.current?.focus();
  }

  function onConfirm(event: { currentTarget: Element }): void {
    closeModal(event);
    onMove(target);
  }

  return (
    <Sheet title={`Move ${itemsText(paths)}`} className="picker" onClose={onClose}>
      <div className="trail">
        {trailOf(library.root, target).map((folder) => (
          <button key={folder} type="button" aria-current={folder === target} onClick={() => open(folder)}>
            <span className="name">{folderName(library, folder)}</span>
          </button>
        ))}
      </div>
      <ul ref={list} aria-label="Destinations" tabIndex={-1}>
        {[...folders].sort(byName).map((folder) => (
          <li key={folder}>
            {/* A folder cannot move into itself. */}
            <button type="button" disabled={paths.includes(folder)} onClick={() => open(folder)}>
              <Folder className="folder" /><span className="name grow">{nameOf(folder)}</span><ChevronRight size={18} />
            </button>
          </li>
        ))}
        {folders.length === 0 && <li className="none">{status === "loading" ? <Spinner /> : "No folders here"}</li>}
      </ul>
      <Problem error={error} />
      <p>
        Everybody with access to the destination will see these files.
        {paths.some(isFolder) && " A folder keeps its people and links."}
        {!paths.every(isFolder) && ` ${fileSharingText(library)}`}
      </p>
      <footer className="row">
        <button type="button" className="aside" onClick={() => setCreating(true)}><FolderPlus size={18} /> New folder</button>
        <button type="button" className="primary" disabled={isThereAlready} onClick={onConfirm}>Move here</button>
      </footer>
      {isCreating && <NewFolderDialog library={library} parent={target} onCreated={setTarget} onClose={() => setCreating(false)} />}
    </Sheet>
  );
}
