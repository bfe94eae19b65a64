/** What the hooks for grants, links, the trash and versions share. */

import { useCallback, useMemo } from "react";

import type { BaseStore } from "../store.js";
import { type ListKind, type ListSnapshot, ListSource, NO_LIST } from "./list-source.js";
import { sessionOf } from "./session.js";
import type { ListState } from "./types.js";
import { useSource } from "./use-source.js";
import type { UserData } from "./user-data.js";

type Commands = Record<string, (...args: never[]) => Promise<unknown>>;

export interface ListHook<Item, Shown, Own extends Commands> extends ListKind<Item> {
  /** The list under the hook's own names. */
  show(snapshot: ListSnapshot<Item>): Shown;
  commands(store: BaseStore): Own;
}

/** Infers the types of a definition. */
export function listHook<Item, Shown, Own extends Commands>(kind: ListHook<Item, Shown, Own>): typeof kind {
  return kind;
}

export function useList<Item, Shown, Own extends Commands>(
  kind: ListHook<Item, Shown, Own>, store: BaseStore, path: string, limit = Infinity,
): ListState & Shown & Own {
  if (typeof path !== "string") {
    throw new TypeError(`${kind.name}: the second argument must be a string, not ${typeof path}`);
  }
  if (!(limit >= 1 && Math.floor(limit) === limit)) {
    throw new TypeError(`${kind.name}: limit must be a positive whole number, not ${limit}`);
  }
  const open = useCallback(
    (data: UserData) => data.shared(JSON.stringify([kind.name, path, limit]), () => new ListSource({ kind, store, path, limit }, data.lists)),
    [kind, store, path, limit],
  );
  const snapshot = useSource<ListSnapshot<Item>>(store, NO_LIST, open);
  const commands = useMemo(() => refreshing(store, kind.topic, kind.commands(store)), [kind, store]);
  return useMemo(() => ({ loading: snapshot.loading, error: snapshot.error, ...kind.show(snapshot), ...commands }), [kind, snapshot, commands]);
}

/** Makes each command refresh the topic's lists. So does a failed one, which may have had an effect. */
function refreshing<Own extends Commands>(store: BaseStore, topic: string, commands: Own): Own & Pick<ListState, "refresh"> {
  const refresh = async (): Promise<void> => {
    const { data, unidentified } = sessionOf(store);
    await Promise.all([...data.lists, ...unidentified.lists].filter(({ query }) => query.kind.topic === topic).map((list) => list.refresh()));
  };
  const entries = Object.entries(commands).map(([name, command]) => [name, async (...args: never[]) => {
    const result = await command(...args).catch((error: unknown) => {
      void refresh();
      throw error;
    });
    await refresh();
    return result;
  }]);
  return { ...Object.fromEntries(entries), refresh };
}
