/** Folders and files as tiles. A file opens the large view. */

import type { ObjectInfo } from "holdfast";
import { Folder } from "lucide-react";
import { type ReactNode, useState } from "react";

import { folderHref, type Library } from "./library.js";
import { Thumbnail } from "./picture.js";
import { nameOf } from "./text.js";
import { Viewer } from "./viewer.js";

interface Props {
  readonly library: Library;
  readonly folders: readonly string[];
  readonly files: readonly ObjectInfo[];
  /** Shown if there are neither. */
  readonly children: ReactNode;
  /** After a rename or delete, for lists that are not live. */
  onChanged?(): void;
}

export function Grid({ library, folders, files, children, onChanged }: Props) {
  const [viewed, setViewed] = useState<string>();
  return (
    <>
      <ul id="folders" aria-label="Folders">
        {folders.map((folder) => (
          <li key={folder}><a className="tile row" href={folderHref(library, folder)}><Folder /><span className="name">{nameOf(folder)}</span></a></li>
        ))}
      </ul>
      <ul id="files" aria-label="Files">
        {files.map((file) => (
          <li key={file.key}>
            <button type="button" className="tile" title={file.key.slice(library.root.length)} onClick={() => setViewed(file.key)}>
              <Thumbnail key={file.version} library={library} file={file} />
              <span className="name">{nameOf(file.key)}</span>
            </button>
          </li>
        ))}
      </ul>
      {folders.length + files.length === 0 && children}
      {viewed !== undefined && <Viewer library={library} files={files} viewed={viewed} onView={setViewed} onChanged={() => onChanged?.()} />}
    </>
  );
}
