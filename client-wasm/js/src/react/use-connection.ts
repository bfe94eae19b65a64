/** `useConnection`. */

import { useCallback, useSyncExternalStore } from "react";

import type { BaseStore } from "../store.js";

/** Whether the store can reach its cluster. On the server it is `online`. */
export function useConnection(store: BaseStore): "online" | "offline" {
  const { connection } = store;
  const subscribe = useCallback((listener: () => void) => connection.subscribe(listener), [connection]);
  return useSyncExternalStore(subscribe, () => connection.state, () => "online");
}
