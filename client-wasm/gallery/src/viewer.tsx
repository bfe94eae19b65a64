/** The large view of one file, with its details and actions. */

import type { ObjectInfo } from "holdfast";
import { previewOf } from "holdfast/preview";
import { ChevronLeft, ChevronRight, X } from "lucide-react";
import { type KeyboardEvent, useEffect } from "react";

import { Actions } from "./actions.js";
import { closeModal, IconButton, Modal } from "./controls.js";
import type { Library } from "./library.js";
import { LargePicture } from "./picture.js";
import { dateText, nameOf, sizeText } from "./text.js";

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
  const onKeyDown = ({ key }: KeyboardEvent) => {
    if (key === "ArrowLeft") step(-1);
    if (key === "ArrowRight") step(1);
  };
  return (
    <Modal className="viewer" aria-label={nameOf(file.key)} onClose={() => onView(undefined)} onKeyDown={onKeyDown}>
      <figure>
        <LargePicture key={file.key + file.version} library={library} file={file} />
        <IconButton icon={X} label="Close" className="icon close" onClick={closeModal} />
        <IconButton icon={ChevronLeft} label="Previous" className="icon previous" onClick={() => step(-1)} />
        <IconButton icon={ChevronRight} label="Next" className="icon next" onClick={() => step(1)} />
      </figure>
      <aside>
        <h2>{nameOf(file.key)}</h2>
        <p>{width && `${width} × ${height} · `}{sizeText(file.size)}<br />{dateText(file.modified)}</p>
        <Actions key={file.key} library={library} item={file} onMoved={onChanged} />
      </aside>
    </Modal>
  );
}
