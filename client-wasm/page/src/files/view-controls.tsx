/** The search, the order and the layout of a folder. The last two are remembered. */

import { LayoutGrid, List } from "lucide-react";
import { useState } from "react";
import { savedLayout, savedOrder } from "../session/storage.js";
import { IconButton } from "../ui/controls.js";
import { ORDERS, type Order } from "./arrangement.js";
import type { Search } from "./use-listing.js";

type Layout = "list" | "tiles";

interface ViewChoice {
  layout: Layout;
  order: Order;
  onLayout(layout: Layout): void;
  onOrder(order: Order): void;
}

export function useViewChoice(): ViewChoice {
  const [layout, setLayout] = useState<Layout>(() => (savedLayout.read() === "tiles" ? "tiles" : "list"));
  const [order, setOrder] = useState(() => {
    const saved = savedOrder.read() ?? "";
    return Object.hasOwn(ORDERS, saved) ? (saved as Order) : "name";
  });
  return {
    layout,
    order,
    onLayout(next) {
      savedLayout.write(next);
      setLayout(next);
    },
    onOrder(next) {
      savedOrder.write(next);
      setOrder(next);
    },
  };
}

interface Props extends ViewChoice {
  search: Search;
  onSearch(search: Search): void;
}

export function ViewControls({ search, layout, order, onSearch, onLayout, onOrder }: Props) {
  return (
    <div className="view-controls row wrap">
      <div className="search row">
        <input
          type="search"
          aria-label="Search names"
          placeholder="Search names"
          autoCapitalize="off"
          value={search.text}
          onChange={(event) => onSearch({ ...search, text: event.target.value })}
        />
        <select
          aria-label="Match"
          value={search.match}
          onChange={(event) => onSearch({ ...search, match: event.target.value as Search["match"] })}
        >
          <option value="contains">Contains</option>
          <option value="prefix">Starts with</option>
          <option value="subfolders">In subfolders</option>
        </select>
      </div>
      <select aria-label="Sort" value={order} onChange={(event) => onOrder(event.target.value as Order)}>
        {Object.entries(ORDERS).map(([value, label]) => (
          <option key={value} value={value}>
            {label}
          </option>
        ))}
      </select>
      <IconButton icon={List} label="List" aria-pressed={layout === "list"} onClick={() => onLayout("list")} />
      <IconButton
        icon={LayoutGrid}
        label="Thumbnails"
        aria-pressed={layout === "tiles"}
        onClick={() => onLayout("tiles")}
      />
    </div>
  );
}
