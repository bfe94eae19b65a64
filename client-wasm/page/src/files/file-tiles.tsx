// biome-ignore-all lint/a11y/useSemanticElements: virtualized rows are positioned absolutely, which table layout cannot do.
// biome-ignore-all lint/a11y/useFocusableInteractive: the grid keeps the focus, and names its active tile.
// biome-ignore-all lint/a11y/useKeyWithClickEvents: the grid handles the keys for all tiles.

/** The virtualized thumbnails: one tab stop, with the list's keys. */

import { useVirtualizer } from "@tanstack/react-virtual";
import type { Store } from "holdfast";
import { type RefObject, useEffect, useEffectEvent, useLayoutEffect, useState } from "react";
import { messageOf } from "../ui/errors.js";
import { formatBytes } from "../ui/format.js";
import { Notice } from "../ui/states.js";
import { keyOf, nameOf } from "./entry.js";
import { Thumbnail } from "./thumbnail.js";
import { type GridProps, useGridInput } from "./use-grid-input.js";
import { useSigner } from "./use-signer.js";

/** As in tiles.css. */
const ROW_PX = 188;
const TILE_PX_MIN = 150;

export function FileTiles({ store, prefix, ...props }: GridProps & { store: Store; prefix: string }) {
  const { grid, entries, selection, openKey } = props;
  const { signer, error } = useSigner(store, prefix);
  const columns = useColumns(grid);
  const count = Math.ceil(entries.length / columns);
  const rows = useVirtualizer({ count, getScrollElement: () => grid.current, estimateSize: () => ROW_PX, overscan: 1 });
  const { active, onKeyDown, onClick } = useGridInput(props, {
    columns,
    rowPx: ROW_PX,
    scrollToRow: rows.scrollToIndex,
  });
  // Opening a file's details narrows the grid, which moves its tile to another row.
  const showActive = useEffectEvent((perRow: number) => rows.scrollToIndex(Math.floor(active / perRow)));
  useEffect(() => showActive(columns), [columns]);
  const items = rows.getVirtualItems();
  const isActiveShown = items.some(({ index }) => index === Math.floor(active / columns));
  return (
    <>
      {error != null && <Notice tone="warn">Thumbnails are unavailable. {messageOf(error)}</Notice>}
      <div
        ref={grid}
        role="grid"
        className="file-tiles"
        tabIndex={0}
        aria-label="Files"
        aria-multiselectable
        aria-rowcount={count}
        aria-activedescendant={isActiveShown ? `tile-${active}` : undefined}
        onKeyDown={onKeyDown}
      >
        <div role="rowgroup" style={{ height: count * ROW_PX }}>
          {items.map(({ index: row }) => (
            <div
              key={row}
              role="row"
              aria-rowindex={row + 1}
              style={{ top: row * ROW_PX, gridTemplateColumns: `repeat(${columns}, minmax(0, 1fr))` }}
            >
              {entries.slice(row * columns, (row + 1) * columns).map((entry, column) => {
                const [key, name, index] = [keyOf(entry), nameOf(entry), row * columns + column];
                return (
                  <div
                    key={key}
                    id={`tile-${index}`}
                    role="gridcell"
                    title={key}
                    aria-label={name}
                    aria-selected={selection.has(key)}
                    aria-current={key === openKey}
                    className={index === active ? "active" : undefined}
                    onClick={(event) => onClick(event, entry, index)}
                  >
                    <Thumbnail entry={entry} signer={signer} isScrolling={rows.isScrolling} />
                    <span className="check">
                      <input type="checkbox" tabIndex={-1} aria-label={`Select ${name}`} checked={selection.has(key)} readOnly />
                    </span>
                    <bdi>{name}</bdi>
                    <small>{typeof entry === "string" ? "Folder" : formatBytes(entry.size)}</small>
                  </div>
                );
              })}
            </div>
          ))}
        </div>
      </div>
    </>
  );
}

function useColumns(grid: RefObject<HTMLElement | null>): number {
  const [columns, setColumns] = useState(1);
  useLayoutEffect(() => {
    const element = grid.current;
    if (element === null) return;
    const measure = () => setColumns(Math.max(1, Math.floor(element.clientWidth / TILE_PX_MIN)));
    const observer = new ResizeObserver(measure);
    measure();
    observer.observe(element);
    return () => observer.disconnect();
  }, [grid]);
  return columns;
}
