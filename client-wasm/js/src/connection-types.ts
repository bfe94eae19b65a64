/** The types of `store.connection`. */

/** `offline`: the browser has no network, or no node responds. */
export type ConnectionState = "online" | "offline";

/** Whether a store can reach its nodes. `subscribe` is bound and never changes. */
export interface Connection {
  /** Kept current while there is a subscriber or a pending call. */
  readonly state: ConnectionState;
  /** Calls `listener` whenever the state changes, until the returned function is called or the store is closed. */
  readonly subscribe: (listener: (state: ConnectionState) => void) => () => void;
}
