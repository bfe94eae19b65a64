// biome-ignore-all lint/a11y/useSemanticElements: virtualized rows are positioned absolutely, which table layout cannot do.
// biome-ignore-all lint/a11y/useFocusableInteractive: the grid keeps the focus, and names its active row.
// biome-ignore-all lint/a11y/useKeyWithClickEvents: the grid handles the keys for all rows.

/** The virtualized list: one tab stop, with a file manager's keys. */

import { useVirtualizer } from "@tanstack/react-virtual";
import { ArrowDown, ArrowUp } from "lucide-react";
import { formatBytes, formatDate, sentence } from "../ui/format.js";
import { directionOf, type Order, orderAfterClick, type SortColumn } from "./arrangement.js";
import { type Entry, folderOf, keyOf, nameOf } from "./entry.js";
import { EntryIcon } from "./entry-icon.js";
import { type GridProps, useGridInput } from "./use-grid-input.js";

/** As in files.css; the header has the same height. */
const ROW_PX = 40;

interface Props extends GridProps {
  folder: string;
  order: Order;
  onOrder(order: Order): void;
}

export function FileList(props: Props) {
  const { grid, entries, selection, selected, openKey, order, onOrder } = props;
  const rows = useVirtualizer({
    count: entries.length,
    getScrollElement: () => grid.current,
    estimateSize: () => ROW_PX,
    scrollMargin: ROW_PX,
    scrollPaddingStart: ROW_PX,
    overscan: 8,
  });
  const { active, onKeyDown, onClick, toggleAll } = useGridInput(props, {
    columns: 1,
    rowPx: ROW_PX,
    scrollToRow: rows.scrollToIndex,
  });
  const items = rows.getVirtualItems();
  return (
    <div
      ref={grid}
      role="grid"
      className="file-list"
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
        <Heading column="name" {...{ order, onOrder }} />
        <Heading column="size" {...{ order, onOrder }} />
        <span role="columnheader" className="type">
          Type
        </span>
        <Heading column="modified" {...{ order, onOrder }} />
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
              <Cells entry={entry} folder={props.folder} isSelected={selection.has(key)} />
            </div>
          );
        })}
      </div>
    </div>
  );
}

/** The keyboard sorts with the toolbar's menu. */
function Heading({ column, order, onOrder }: { column: SortColumn } & Pick<Props, "order" | "onOrder">) {
  const direction = directionOf(order, column);
  return (
    <span
      role="columnheader"
      className={`${column} sortable`}
      aria-sort={direction}
      onClick={() => onOrder(orderAfterClick(order, column))}
    >
      {sentence(column)}
      {direction && (direction === "ascending" ? <ArrowUp /> : <ArrowDown />)}
    </span>
  );
}

function Cells({ entry, folder, isSelected }: { entry: Entry; folder: string; isSelected: boolean }) {
  const info = typeof entry === "string" ? undefined : entry;
  const subfolder = info && folderOf(info.key).slice(folder.length);
  return (
    <>
      <span role="gridcell" className="check">
        <input type="checkbox" tabIndex={-1} aria-label={`Select ${nameOf(entry)}`} checked={isSelected} readOnly />
      </span>
      <span role="gridcell" className="name" title={keyOf(entry)}>
        <EntryIcon entry={entry} />
        <bdi>{nameOf(entry)}</bdi>
        {subfolder && <small>{subfolder}</small>}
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
