/** `store.watch`: a lazy handle on a shared view. All stores that connect in the same way share their streams. */

import { onAbort } from "./abort.js";
import type { Client } from "./client.js";
import type { Scope } from "./list.js";
import { difference } from "./sorted-list.js";
import type { ListPage, StoreOptions } from "./types.js";
import { WatchStream } from "./watch-stream.js";
import type { Watch, WatchChange, WatchUpdate } from "./watch-types.js";
import { LOADING, WatchView } from "./watch-view.js";

/** A node's limit for one request. */
const SCOPES_MAX = 64;

/** The streams that have subscribers, each with the identity of its connection. */
const streams = new Map<WatchStream, readonly unknown[]>();

interface Subscription {
  readonly view: WatchView;
  readonly end: () => void;
}

/** The watches of one store. */
export class Watches {
  readonly #client: Client;
  readonly #options: StoreOptions;

  constructor(client: Client, options: StoreOptions) {
    this.#client = client;
    this.#options = { ...options };
  }

  /** Has no side effects. The result has no private fields, so it works through a Proxy. */
  watch(scope: Scope, signal: AbortSignal | undefined): Watch {
    const [name, identity] = [JSON.stringify(scope), this.#identity()];
    const shared = (): WatchStream[] =>
      [...streams].filter(([, other]) => other.every((part, at) => part === identity[at])).map(([stream]) => stream);
    const serving = (): WatchStream | undefined => shared().find(({ views }) => views.has(name));
    const join = (listener: () => void): Subscription => {
      const stream = serving() ?? shared().find(({ views }) => views.size < SCOPES_MAX) ?? this.#newStream(identity);
      const view = stream.views.get(name) ?? new WatchView(scope);
      stream.views.set(name, view);
      return subscription(stream, view, listener, signal);
    };
    let latest = LOADING;
    return {
      subscribe(listener) {
        if (signal?.aborted === true) {
          return () => undefined;
        }
        const { view, end } = join(() => {
          if (seen !== view.snapshot) {
            seen = view.snapshot;
            latest = seen;
            listener();
          }
        });
        // A late subscriber is told of the listing that is already there.
        let seen = LOADING;
        return end;
      },
      getSnapshot() {
        if (signal?.aborted !== true) {
          latest = serving()?.views.get(name)?.snapshot ?? LOADING;
        }
        return latest;
      },
      getServerSnapshot: () => LOADING,
      [Symbol.asyncIterator]: () => iterate(join, signal),
    };
  }

  /** Functions compare by reference, all else by value. */
  #identity(): unknown[] {
    const { endpoints, endpointsOnly } = this.#client.handle;
    const { token, headers, fetch } = this.#options;
    const fixed: object = Object(headers);
    const values = JSON.stringify([endpoints, endpointsOnly, Symbol.iterator in fixed ? [...fixed as Headers] : fixed]);
    return [values, token, fetch, typeof headers === "function" && headers];
  }

  #newStream(identity: readonly unknown[]): WatchStream {
    const stream: WatchStream = new WatchStream(this.#client, () => streams.delete(stream));
    streams.set(stream, identity);
    return stream;
  }
}

function subscription(stream: WatchStream, view: WatchView, listener: () => void, signal: AbortSignal | undefined): Subscription {
  const end = (): void => {
    unlisten();
    view.listeners.delete(listener);
    stream.onListenersChanged();
  };
  const unlisten = onAbort(signal, end);
  view.listen(listener);
  stream.onListenersChanged();
  return { view, end };
}

/** Compares snapshots when the consumer asks, so a slow one holds one old listing and no queue. */
function iterate(join: (listener: () => void) => Subscription, signal: AbortSignal | undefined): AsyncIterator<WatchUpdate> {
  let wake = (): void => undefined;
  let isClosed = false;
  async function* updates(): AsyncGenerator<WatchUpdate, void> {
    signal?.throwIfAborted();
    const { view, end } = join(() => wake());
    const unlisten = onAbort(signal, () => wake());
    try {
      for (let last = LOADING; !isClosed;) {
        signal?.throwIfAborted();
        const { snapshot, failure } = view;
        if (failure !== undefined) {
          throw failure;
        }
        const isNew = snapshot.status === "live" && snapshot !== last;
        const changes = isNew ? changesBetween(last, snapshot) : [];
        if (changes.length > 0 || (isNew && last === LOADING)) {
          last = snapshot;
          yield { objects: last.objects, prefixes: last.prefixes, changes };
        } else {
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
        }
      }
    } finally {
      unlisten();
      end();
    }
  }
  const generator = updates();
  return {
    next: () => generator.next(),
    // A generator's own `return` would wait behind a pending `next`, until the next change.
    return() {
      isClosed = true;
      wake();
      return generator.return();
    },
  };
}

function changesBetween(before: ListPage, after: ListPage): WatchChange[] {
  return [
    ...difference(before.objects, after.objects).map(([key, info]): WatchChange => (info ? { type: "put", key, info } : { type: "delete", key })),
    ...difference(before.prefixes, after.prefixes).map(([key, kept]): WatchChange => ({ type: kept ? "prefix" : "prefix-gone", key })),
  ];
}
