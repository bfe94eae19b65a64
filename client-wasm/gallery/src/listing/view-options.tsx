/** The choice between grid and list, and of the order. The browser remembers both. */

import { ArrowDown, ArrowUp, LayoutGrid, List } from "lucide-react";
import { useState } from "react";

import { IconButton } from "../controls.js";
import { COLUMNS, type Column, type Order, orderBy, reversed } from "./order.js";

export interface View {
  readonly layout: "grid" | "list";
  readonly order: Order;
}

interface Props {
  readonly view: View;
  onChange(view: View): void;
}

const COLUMN_NAMES = Object.keys(COLUMNS) as Column[];

/** With `ownOrder`, the list begins in that order, and a change of its order is not remembered. */
export function useView(ownOrder?: Order): Props {
  const [view, setView] = useState<View>(() => ({
    layout: localStorage.getItem("layout") === "list" ? "list" : "grid",
    order: ownOrder ?? storedOrder(),
  }));

  function onChange(changed: View): void {
    setView(changed);
    localStorage.setItem("layout", changed.layout);
    if (ownOrder === undefined) {
      localStorage.setItem("column", changed.order.column);
      localStorage.setItem("descending", String(changed.order.isDescending));
    }
  }

  return { view, onChange };
}

function storedOrder(): Order {
  const column = COLUMN_NAMES.find((name) => name === localStorage.getItem("column")) ?? "name";
  return { column, isDescending: localStorage.getItem("descending") === "true" };
}

export function ViewOptions({ view, onChange }: Props) {
  const { layout, order } = view;
  return (
    <>
      <select aria-label="Sort by" value={order.column} onChange={({ target }) => onChange({ ...view, order: orderBy(target.value as Column) })}>
        {COLUMN_NAMES.map((column) => <option key={column} value={column}>{COLUMNS[column]}</option>)}
      </select>
      <IconButton icon={order.isDescending ? ArrowDown : ArrowUp} label="Reverse the order" onClick={() => onChange({ ...view, order: reversed(order) })} />
      <div className="switch">
        <IconButton icon={LayoutGrid} label="Grid view" aria-pressed={layout === "grid"} onClick={() => onChange({ ...view, layout: "grid" })} />
        <IconButton icon={List} label="List view" aria-pressed={layout === "list"} onClick={() => onChange({ ...view, layout: "list" })} />
      </div>
    </>
  );
}

/** The list's column headings, which sort it. */
export function ColumnHeadings({ view, onChange }: Props) {
  const Arrow = view.order.isDescending ? ArrowDown : ArrowUp;
  return (
    <div className="headings">
      {COLUMN_NAMES.map((column) => {
        const isCurrent = column === view.order.column;
        const order = isCurrent ? reversed(view.order) : orderBy(column);
        return (
          <button key={column} type="button" className={`by-${column}`} aria-pressed={isCurrent} onClick={() => onChange({ ...view, order })}>
            {COLUMNS[column]}{isCurrent && <Arrow size={14} />}
          </button>
        );
      })}
    </div>
  );
}
