/** Connects a component to a source of the store's current user, and to nobody else's. */

import { useEffect, useMemo, useRef, useSyncExternalStore } from "react";

import type { BaseStore } from "../store.js";
import { type Session, sessionOf } from "./session.js";
import type { Source } from "./source.js";
import type { UserData } from "./user-data.js";

/**
 * `initial` is shown on the server, during hydration, and until the user is known. `open` must have no side effects, and must
 * keep its identity until it stands for another source.
 */
export function useSource<Snapshot>(store: BaseStore, initial: Snapshot, open: (data: UserData) => Source<Snapshot>): Snapshot {
  const session = sessionOf(store);
  const view = useMemo(() => new View(session, initial, open), [session, initial, open]);
  const snapshot = useSyncExternalStore(view.subscribe, view.getSnapshot, () => initial);
  const committed = useRef<Snapshot>(undefined);
  useEffect(() => {
    // A new snapshot explains a render. Any other may be due to a sign-in, of which a token function tells nobody.
    if (committed.current === snapshot) {
      session.onRender();
    }
    committed.current = snapshot;
  });
  return snapshot;
}

/** One hook's subscription. It moves to a new source when the session's data is replaced. */
class View<Snapshot> {
  readonly #session: Session;
  readonly #initial: Snapshot;
  readonly #open: (data: UserData) => Source<Snapshot>;
  /** Whether the session's data is known to be this component's user's. */
  #isIdentified: () => boolean;
  #isWaiting: boolean;
  #opened: { readonly data: UserData; readonly source: Source<Snapshot> } | undefined;

  constructor(session: Session, initial: Snapshot, open: (data: UserData) => Source<Snapshot>) {
    this.#session = session;
    this.#initial = initial;
    this.#open = open;
    this.#isIdentified = () => true;
    this.#isWaiting = !session.hasFixedUser;
  }

  readonly getSnapshot = (): Snapshot => (this.#isWaiting ? this.#initial : this.#source().getSnapshot());

  readonly subscribe = (listener: () => void): (() => void) => {
    const session = this.#session;
    let [isEnded, leave] = [false, (): void => undefined];
    let joined: Source<Snapshot> | undefined;
    const join = (): void => {
      if (joined !== this.#source()) {
        leave();
        joined = this.#source();
        leave = joined.subscribe(listener);
      }
      listener();
    };
    const begin = (isIdentified: boolean): void => {
      if (!isEnded) {
        const { identifications } = session;
        this.#isIdentified = () => isIdentified || session.identifications > identifications;
        this.#isWaiting = false;
        session.listeners.add(join);
        join();
      }
    };
    if (session.hasFixedUser) {
      begin(true);
    } else {
      void session.identify().then(begin);
    }
    return () => {
      isEnded = true;
      // React may show a hidden component again, after a change of user.
      this.#isWaiting = !session.hasFixedUser;
      session.listeners.delete(join);
      leave();
    };
  };

  #source(): Source<Snapshot> {
    const data = this.#isIdentified() ? this.#session.data : this.#session.unidentified;
    if (this.#opened?.data !== data) {
      this.#opened = { data, source: this.#open(data) };
    }
    return this.#opened.source;
  }
}
