/** Which of a list's items are selected. */

import { useEffect, useRef, useState } from "react";

export interface Selection {
  readonly paths: ReadonlySet<string>;
  toggle(path: string): void;
  /** Selects the range from the item that was last toggled. Without such an item, the range begins at `fallback`. */
  extendTo(path: string, fallback?: string): void;
  selectAll(): void;
  clear(): void;
}

/** Where a range begins, and what was selected before it. A second range from the same item replaces the first. */
interface Anchor {
  readonly path: string;
  readonly base: ReadonlySet<string>;
}

const NOTHING: ReadonlySet<string> = new Set();

/** `shown` are the list's paths in their order. */
export function useSelection(shown: readonly string[]): Selection {
  const [chosen, setChosen] = useState(NOTHING);
  const anchor = useRef<Anchor>(undefined);
  const paths: ReadonlySet<string> = new Set(shown.filter((path) => chosen.has(path)));

  // An item that has left the list must not be selected when its name returns.
  useEffect(() => {
    if (paths.size < chosen.size) setChosen(paths);
  });

  return {
    paths,
    toggle(path) {
      const base = new Set(paths);
      const wasSelected = base.delete(path);
      anchor.current = { path, base };
      setChosen(wasSelected ? base : new Set([...base, path]));
    },
    extendTo(path, fallback = path) {
      if (anchor.current === undefined || paths.size === 0 || !shown.includes(anchor.current.path)) {
        anchor.current = { path: fallback, base: paths };
      }
      const ends = [shown.indexOf(anchor.current.path), shown.indexOf(path)];
      setChosen(new Set([...anchor.current.base, ...shown.slice(Math.min(...ends), Math.max(...ends) + 1)]));
    },
    selectAll() {
      anchor.current = undefined;
      setChosen(new Set(shown));
    },
    clear() {
      anchor.current = undefined;
      setChosen(NOTHING);
    },
  };
}
