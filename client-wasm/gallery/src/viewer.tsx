/** The large view of one file, with its details and actions. */

import type { ObjectInfo } from "holdfast";
import { previewOf } from "holdfast/preview";
import { ChevronLeft, ChevronRight, X } from "lucide-react";
import { type KeyboardEvent, useEffect } from "react";

import { Actions } from "./actions.js";
import { closeModal, IconButton, Modal } from "./controls.js";
import type { Library } from "./library.js";
import { Notices } from "./notices.js";
import { nameOf } from "./paths.js";
import { Preview } from "./preview/preview.js";
import { dateText, sizeText } from "./text.js";

interface Props {
  readonly library: Library;
  readonly files: readonly ObjectInfo[];
  /** The file's key. */
  readonly viewed: string;
  onView(key: string | undefined): void;
  onChanged(): void;
}

export function Viewer({ library, files, viewed, onView, onChanged }: Props) {
  const at = files.findIndex(({ key }) => key === viewed);
  const file = files[at];
  // The file was renamed or deleted, here or on another device.
  useEffect(() => {
    if (file === undefined) onView(undefined);
  }, [file, onView]);
  if (file === undefined) return null;

  const { width, height } = previewOf(file);
  const step = (by: number) => onView(files.at((at + by) % files.length)?.key);
  const onKeyDown = ({ key, target }: KeyboardEvent) => {
    // A player seeks with these keys.
    if (target instanceof HTMLMediaElement) return;
    if (key === "ArrowLeft") step(-1);
    if (key === "ArrowRight") step(1);
  };
  return (
    <Modal className="viewer" aria-label={nameOf(file.key)} onClose={() => onView(undefined)} onKeyDown={onKeyDown}>
      <div className="heading row">
        <IconButton icon={X} label="Close" onClick={closeModal} />
        <div className="grow">
          <h2 className="name" title={nameOf(file.key)}>{nameOf(file.key)}</h2>
          <small className="name">{width && `${width} × ${height} · `}{sizeText(file.size)} · {dateText(file.modified)}</small>
        </div>
      </div>
      <Actions key={file.key} library={library} items={[file]} onMoved={() => onChanged()} onChanged={onChanged} />
      <figure className="stage">
        <Preview key={file.key + file.version} library={library} file={file} />
        {files.length > 1 && <IconButton icon={ChevronLeft} label="Previous" className="icon previous" onClick={() => step(-1)} />}
        {files.length > 1 && <IconButton icon={ChevronRight} label="Next" className="icon next" onClick={() => step(1)} />}
      </figure>
      <Notices />
    </Modal>
  );
}
