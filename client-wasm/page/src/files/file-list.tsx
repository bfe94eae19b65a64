// biome-ignore-all lint/a11y/useSemanticElements: virtualized rows are positioned absolutely, which table layout cannot do.
// biome-ignore-all lint/a11y/useFocusableInteractive: the grid keeps the focus, and names its active row.
// biome-ignore-all lint/a11y/useKeyWithClickEvents: the grid handles the keys for all rows.

/** The virtualized list: one tab stop, with a file manager's keys. */

import { useVirtualizer } from "@tanstack/react-virtual";
import { File, FileText, Film, Folder, Image, Music } from "lucide-react";
import { type KeyboardEvent, type MouseEvent, type RefObject, useEffect, useMemo, useState } from "react";
import { formatBytes, formatDate } from "../ui/format.js";
import { type Entry, keyOf, kindOf, nameOf } from "./entry.js";

/** As in files.css; the header has the same height. */
const ROW_PX = 40;
const ICONS = { folder: Folder, image: Image, video: Film, audio: Music, text: FileText, other: File };

interface Props {
  grid: RefObject<HTMLDivElement | null>;
  entries: readonly Entry[];
  selection: ReadonlySet<string>;
  /** The entries whose keys are in `selection`. */
  selected: Entry[];
  openKey: string | undefined;
  onSelection(keys: ReadonlySet<string>): void;
  onOpen(entry: Entry): void;
  onRename(entry: Entry): void;
  onDelete(entries: Entry[]): void;
}

export function FileList(props: Props) {
  const { grid, entries, selection, selected, openKey } = props;
  const rows = useVirtualizer({
    count: entries.length,
    getScrollElement: () => grid.current,
    estimateSize: () => ROW_PX,
    scrollMargin: ROW_PX,
    scrollPaddingStart: ROW_PX,
    overscan: 8,
  });
  const { active, onKeyDown, onClick, toggleAll } = useGridInput(props, rows.scrollToIndex);
  useEffect(() => {
    if (document.activeElement?.matches("body, main")) grid.current?.focus();
  }, [grid]);
  const items = rows.getVirtualItems();
  return (
    <div
      ref={grid}
      role="grid"
      tabIndex={0}
      aria-label="Files"
      aria-multiselectable
      aria-rowcount={entries.length + 1}
      aria-activedescendant={items.some(({ index }) => index === active) ? `row-${active}` : undefined}
      onKeyDown={onKeyDown}
    >
      <div role="row" aria-rowindex={1} className="heading">
        <span role="columnheader" className="check">
          <input
            type="checkbox"
            tabIndex={-1}
            aria-label="Select all"
            checked={selected.length === entries.length}
            onChange={toggleAll}
          />
        </span>
        {["Name", "Size", "Type", "Modified"].map((name) => (
          <span key={name} role="columnheader" className={name.toLowerCase()}>
            {name}
          </span>
        ))}
      </div>
      <div role="rowgroup" style={{ height: entries.length * ROW_PX }}>
        {items.map(({ index }) => {
          const entry = entries[index] ?? "";
          const key = keyOf(entry);
          return (
            <div
              key={key}
              id={`row-${index}`}
              role="row"
              aria-rowindex={index + 2}
              aria-selected={selection.has(key)}
              aria-current={key === openKey}
              className={index === active ? "active" : undefined}
              style={{ top: index * ROW_PX }}
              onClick={(event) => onClick(event, entry, index)}
            >
              <Cells entry={entry} isSelected={selection.has(key)} />
            </div>
          );
        })}
      </div>
    </div>
  );
}

function Cells({ entry, isSelected }: { entry: Entry; isSelected: boolean }) {
  const Icon = ICONS[kindOf(entry)];
  const info = typeof entry === "string" ? undefined : entry;
  return (
    <>
      <span role="gridcell" className="check">
        <input type="checkbox" tabIndex={-1} aria-label={`Select ${nameOf(entry)}`} checked={isSelected} readOnly />
      </span>
      <span role="gridcell" className="name" title={keyOf(entry)}>
        <Icon className={kindOf(entry)} />
        <bdi>{nameOf(entry)}</bdi>
      </span>
      <span role="gridcell" className="size">
        {info && formatBytes(info.size)}
      </span>
      <span role="gridcell" className="type">
        {info ? info.contentType.split(";")[0] : "Folder"}
      </span>
      <span role="gridcell" className="modified">
        {info && formatDate(info.modified)}
      </span>
    </>
  );
}

function useGridInput(props: Props, scrollTo: (index: number) => void) {
  const { grid, entries, selection, selected, onSelection, onOpen, onRename, onDelete } = props;
  const [cursor, setCursor] = useState({ key: "", index: 0 });
  // The cursor follows its entry when others come and go, and stays in place when that entry is deleted.
  const active = useMemo(() => {
    const found = entries.findIndex((entry) => keyOf(entry) === cursor.key);
    return found >= 0 ? found : Math.min(cursor.index, entries.length - 1);
  }, [entries, cursor]);
  const moveTo = (wanted: number, extendsSelection: boolean) => {
    const index = Math.max(0, Math.min(wanted, entries.length - 1));
    setCursor({ key: keyOf(entries[index] ?? ""), index });
    scrollTo(index);
    if (!extendsSelection) return;
    const range = entries.slice(Math.min(active, index), Math.max(active, index) + 1);
    onSelection(new Set([...selection, ...range.map(keyOf)]));
  };
  const toggle = (entry: Entry) => {
    const next = new Set(selection);
    if (!next.delete(keyOf(entry))) next.add(keyOf(entry));
    onSelection(next);
  };
  const toggleAll = () => onSelection(new Set(selected.length === entries.length ? [] : entries.map(keyOf)));
  const onClick = (event: MouseEvent, entry: Entry, index: number) => {
    grid.current?.focus();
    moveTo(index, event.shiftKey);
    if (event.shiftKey) return;
    if (event.ctrlKey || event.metaKey || (event.target as Element).closest(".check")) toggle(entry);
    else onOpen(entry);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const entry = entries[active];
    if (entry === undefined || event.altKey) return;
    const page = Math.floor(event.currentTarget.clientHeight / ROW_PX) - 1;
    const by = (rows: number) => () => moveTo(active + rows, event.shiftKey);
    const actions: Record<string, () => void> =
      event.ctrlKey || event.metaKey
        ? { a: toggleAll }
        : {
            ArrowDown: by(1),
            ArrowUp: by(-1),
            PageDown: by(page),
            PageUp: by(-page),
            End: by(Infinity),
            Home: by(-Infinity),
            " ": () => toggle(entry),
            Enter: () => onOpen(entry),
            F2: () => onRename(entry),
            Delete: () => onDelete(selected.length > 0 ? selected : [entry]),
            Escape: () => onSelection(new Set()),
          };
    if (event.key in actions) event.preventDefault();
    actions[event.key]?.();
  };
  return { active, onKeyDown, onClick, toggleAll };
}
