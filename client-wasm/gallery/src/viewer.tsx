/** The large view of one photo, with its details and share links. */

import type { ObjectInfo } from "holdfast";
import { useSigner } from "holdfast/react";
import { ChevronLeft, ChevronRight, Download, Trash2, X } from "lucide-react";
import { type KeyboardEvent, useEffect } from "react";

import { closeModal, IconButton, Modal, Problem, useAction } from "./controls.js";
import { deletePhoto, type Library } from "./library.js";
import { LargePicture } from "./picture.js";
import { ShareLinks } from "./share-links.js";
import { dateText, nameOf, sizeText } from "./text.js";

interface Props {
  readonly library: Library;
  readonly photos: readonly ObjectInfo[];
  /** The photo's key. */
  readonly viewed: string;
  onView(key: string | undefined): void;
}

export function Viewer({ library, photos, viewed, onView }: Props) {
  const at = photos.findIndex(({ key }) => key === viewed);
  const photo = photos[at];
  // The photo was deleted, here or on another device.
  useEffect(() => {
    if (photo === undefined) onView(undefined);
  }, [photo, onView]);
  if (photo === undefined) return null;

  const step = (by: number) => onView(photos.at((at + by) % photos.length)?.key);
  const onKeyDown = ({ key, target }: KeyboardEvent) => {
    if (target instanceof HTMLInputElement || target instanceof HTMLSelectElement) return;
    if (key === "ArrowLeft") step(-1);
    if (key === "ArrowRight") step(1);
  };
  return (
    <Modal className="viewer" aria-label={nameOf(photo.key)} onClose={() => onView(undefined)} onKeyDown={onKeyDown}>
      <figure>
        <LargePicture key={photo.key + photo.version} library={library} photo={photo} />
        <IconButton icon={X} label="Close" className="icon close" onClick={closeModal} />
        <IconButton icon={ChevronLeft} label="Previous" className="icon previous" onClick={() => step(-1)} />
        <IconButton icon={ChevronRight} label="Next" className="icon next" onClick={() => step(1)} />
      </figure>
      <Details key={photo.key} library={library} photo={photo} />
    </Modal>
  );
}

function Details({ library, photo }: { library: Library; photo: ObjectInfo }) {
  const { signer } = useSigner(library.store, library.folder);
  const { run, isBusy, error } = useAction();
  const name = nameOf(photo.key);
  const remove = () => confirm(`Delete ${name} and revoke its links?`) && run(() => deletePhoto(library, photo));
  return (
    <aside>
      <h2>{name}</h2>
      <p>{sizeText(photo.size)} · {dateText(photo.modified)}</p>
      <div className="row">
        <a className="button" href={signer?.url(photo, { download: name })}><Download size={18} /> Download</a>
        <button type="button" disabled={isBusy} onClick={remove}><Trash2 size={18} /> Delete</button>
      </div>
      <Problem error={error} />
      <h3>Share links</h3>
      <ShareLinks library={library} photo={photo} />
    </aside>
  );
}
