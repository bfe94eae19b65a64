/** The cursor, the selection and a file manager's keys, for the list and for the thumbnails. */

import { type KeyboardEvent, type MouseEvent, type RefObject, useEffect, useMemo, useState } from "react";
import { type Entry, keyOf } from "./entry.js";

export interface GridProps {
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

interface Geometry {
  /** Entries in a row. */
  columns: number;
  rowPx: number;
  scrollToRow(row: number): void;
}

export function useGridInput(props: GridProps, { columns, rowPx, scrollToRow }: Geometry) {
  const { grid, entries, selection, selected, onSelection, onOpen, onRename, onDelete } = props;
  const [cursor, setCursor] = useState({ key: "", index: 0 });
  useEffect(() => {
    if (document.activeElement?.matches("body, main")) grid.current?.focus();
  }, [grid]);
  // The cursor follows its entry when others come and go, and stays in place when that entry is deleted.
  const active = useMemo(() => {
    const found = cursor.key === "" ? -1 : entries.findIndex((entry) => keyOf(entry) === cursor.key);
    return found >= 0 ? found : Math.min(cursor.index, entries.length - 1);
  }, [entries, cursor]);
  const moveTo = (wanted: number, extendsSelection: boolean) => {
    const index = Math.max(0, Math.min(wanted, entries.length - 1));
    setCursor({ key: keyOf(entries[index] ?? ""), index });
    scrollToRow(Math.floor(index / columns));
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
    const page = Math.max(1, Math.floor(event.currentTarget.clientHeight / rowPx) - 1) * columns;
    const by = (count: number) => () => moveTo(active + count, event.shiftKey);
    const actions: Record<string, () => void> =
      event.ctrlKey || event.metaKey
        ? { a: toggleAll }
        : {
            ...(columns > 1 && { ArrowRight: by(1), ArrowLeft: by(-1) }),
            ArrowDown: by(columns),
            ArrowUp: by(active < columns ? 0 : -columns),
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
