/** Folders and files as a grid or a list, with their order and selection. A file opens the large view. */

import type { ObjectInfo } from "holdfast";
import { Folder, X } from "lucide-react";
import { type ReactNode, useMemo, useState } from "react";

import { Actions } from "../actions.js";
import { deleteTask } from "../changes/delete.js";
import { IconButton } from "../controls.js";
import { folderHref, type Library, mayEdit } from "../library.js";
import { usePerform } from "../notices.js";
import { type Item, nameOf, pathOf } from "../paths.js";
import { Thumbnail } from "../picture.js";
import { useAsk } from "../questions.js";
import { countText, dateText, dayText, sizeText } from "../text.js";
import { Viewer } from "../viewer.js";
import { useItemGestures, useShortcuts } from "./gestures.js";
import { type Order, sortedFiles, sortedFolders } from "./order.js";
import { type Selection, useSelection } from "./selection.js";
import { ColumnHeadings, useView, ViewOptions } from "./view-options.js";

interface Props {
  readonly library: Library;
  readonly folders: readonly string[];
  readonly files: readonly ObjectInfo[];
  /** Replaces the order that the user has chosen for folders. */
  readonly order?: Order | undefined;
  /** Shown if there are neither folders nor files. */
  readonly children: ReactNode;
  /** Called after a change, for lists that are not live. */
  onChanged?(): void;
}

export function Items({ library, folders: unsortedFolders, files: unsortedFiles, order, children, onChanged = () => {} }: Props) {
  const options = useView(order);
  const { view } = options;
  const folders = useMemo(() => sortedFolders(unsortedFolders, view.order), [unsortedFolders, view.order]);
  const files = useMemo(() => sortedFiles(unsortedFiles, view.order), [unsortedFiles, view.order]);
  const items: Item[] = [...folders, ...files];
  const selection = useSelection(items.map(pathOf));
  const selected = items.filter((item) => selection.paths.has(pathOf(item)));
  const gesturesOf = useItemGestures(selection);
  const [viewed, setViewed] = useState<string>();
  const perform = usePerform();
  const ask = useAsk();

  useShortcuts(selection, () => {
    if (!mayEdit(library)) return;
    perform(deleteTask({ library, paths: [...selection.paths], ask, onDeleted: onChanged, onUndone: onChanged }));
  });

  if (items.length === 0) {
    if (viewed !== undefined) setViewed(undefined);
    return children;
  }
  return (
    <div className={`items ${view.layout}`} data-selecting={selected.length > 0}>
      <section className="bar row" aria-label={selected.length > 0 ? "Selection" : "View"}>
        <SelectAll selection={selection} total={items.length} />
        {selected.length > 0 ? (
          <>
            <span className="count">{selected.length}<span> selected</span></span>
            <Actions key={selected.length} library={library} items={selected} onMoved={onChanged} onChanged={onChanged} />
            <IconButton icon={X} label="Clear the selection" onClick={selection.clear} />
          </>
        ) : (
          <>
            <span className="count name">{countText(items.length, "item")}</span>
            <ViewOptions {...options} />
          </>
        )}
      </section>
      {view.layout === "list" && <ColumnHeadings {...options} />}
      <ul id="folders" aria-label="Folders">
        {folders.map((folder) => (
          <Entry key={folder} path={folder} selection={selection}>
            <a className="tile" href={folderHref(library, folder)} title={nameOf(folder)} data-path={folder} draggable={false} {...gesturesOf(folder)}>
              <Folder className="folder" />
              <span className="name">{nameOf(folder)}</span>
            </a>
          </Entry>
        ))}
      </ul>
      <ul id="files" aria-label="Files">
        {files.map((file) => (
          <Entry key={file.key} path={file.key} selection={selection}>
            <button type="button" className="tile" title={file.key.slice(library.root.length)} data-path={file.key} {...gesturesOf(file.key, () => setViewed(file.key))}>
              <Thumbnail key={file.version} library={library} file={file} />
              <span className="name">{nameOf(file.key)}</span>
              {view.layout === "list" && <span className="modified" title={dateText(file.modified)}>{dayText(file.modified)}</span>}
              {view.layout === "list" && <span className="size">{sizeText(file.size)}</span>}
            </button>
          </Entry>
        ))}
      </ul>
      {viewed !== undefined && <Viewer library={library} files={files} viewed={viewed} onView={setViewed} onChanged={onChanged} />}
    </div>
  );
}

function Entry({ path, selection, children }: { path: string; selection: Selection; children: ReactNode }) {
  const isSelected = selection.paths.has(path);
  return (
    <li data-selected={isSelected}>
      {/* Space on the item does the same, so the checkbox needs no tab stop. */}
      <label className="check">
        <input
          type="checkbox"
          aria-label={`Select ${nameOf(path)}`}
          tabIndex={-1}
          checked={isSelected}
          onChange={({ nativeEvent }) => ((nativeEvent as MouseEvent).shiftKey ? selection.extendTo(path) : selection.toggle(path))}
        />
      </label>
      {children}
    </li>
  );
}

function SelectAll({ selection, total }: { selection: Selection; total: number }) {
  const isAll = selection.paths.size === total;

  function showPartial(input: HTMLInputElement | null): void {
    if (input) input.indeterminate = !isAll && selection.paths.size > 0;
  }

  return (
    <label className="check">
      <input ref={showPartial} type="checkbox" aria-label="Select all" checked={isAll} onChange={isAll ? selection.clear : selection.selectAll} />
    </label>
  );
}
