/** `store.watch`: a lazy handle on a shared view. All stores that connect in the same way share each user's streams. */

import { onAbort } from "./abort.js";
import type { Client } from "./client.js";
import type { Scope } from "./list.js";
import { difference } from "./sorted-list.js";
import type { Credential } from "./tokens.js";
import type { ListPage, StoreOptions } from "./types.js";
import { WatchStream } from "./watch-stream.js";
import { type WatchSource, WatchSubscription } from "./watch-subscription.js";
import type { Watch, WatchChange, WatchUpdate } from "./watch-types.js";
import { LOADING, WatchView } from "./watch-view.js";

/** A node's limit for one request. */
const SCOPES_MAX = 64;

/** The streams that have subscribers, each with the identity of its connection. */
const streams = new Map<WatchStream, readonly unknown[]>();

interface Subscribed {
  readonly subscription: WatchSubscription;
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
    const name = JSON.stringify(scope);
    const identity = this.#identity();
    const source: WatchSource = {
      client: this.#client,
      scope,
      hasChangingUser: typeof this.#options.token === "function",
      join: (credential) => this.#join(identity, scope, credential),
    };
    const subscriptions = new Set<WatchSubscription>();
    const subscribe = (listener: () => void): Subscribed => {
      const subscription = new WatchSubscription(source, listener, signal);
      subscriptions.add(subscription);
      return {
        subscription,
        end() {
          subscriptions.delete(subscription);
          subscription.end();
        },
      };
    };
    const viewNow = (): WatchView | undefined => {
      // Without a subscription, the user is known only if the token is fixed.
      const shared = source.hasChangingUser || source.client.closed.aborted ? [] : streamsOf(identity);
      const own = Array.from(subscriptions, ({ view }) => view).filter(({ snapshot }) => snapshot !== LOADING);
      return own.at(-1) ?? shared.find(({ views }) => views.has(name))?.views.get(name);
    };
    let latest = LOADING;
    return {
      subscribe(listener) {
        if (signal?.aborted === true) {
          return () => undefined;
        }
        const { subscription, end } = subscribe(() => {
          if (seen !== subscription.view.snapshot) {
            seen = subscription.view.snapshot;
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
          latest = viewNow()?.snapshot ?? LOADING;
        }
        return latest;
      },
      getServerSnapshot: () => LOADING,
      [Symbol.asyncIterator]: () => iterate(subscribe, signal),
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

  #join(identity: readonly unknown[], scope: Scope, credential: Credential | undefined): ReturnType<WatchSource["join"]> {
    const [name, alike] = [JSON.stringify(scope), streamsOf(identity)];
    const own = alike.filter((stream) => typeof this.#options.token !== "function" || stream.belongsTo(credential));
    if (credential !== undefined) {
      for (const stream of alike) {
        stream.onCredential(credential);
      }
    }
    const stream = own.find(({ views }) => views.has(name)) ?? own.find(({ views }) => views.size < SCOPES_MAX)
      ?? this.#newStream(identity, credential);
    const view = stream.views.get(name) ?? new WatchView(scope);
    stream.views.set(name, view);
    return { stream, view };
  }

  #newStream(identity: readonly unknown[], credential: Credential | undefined): WatchStream {
    const stream: WatchStream = new WatchStream(this.#client, credential, () => streams.delete(stream));
    streams.set(stream, identity);
    return stream;
  }
}

/** The streams of open stores that connect in this way, whatever their users. */
function streamsOf(identity: readonly unknown[]): WatchStream[] {
  return [...streams]
    .filter(([{ client }, other]) => !client.closed.aborted && other.every((part, at) => part === identity[at]))
    .map(([stream]) => stream);
}

/** Compares snapshots when the consumer asks, so a slow one holds one old listing and no queue. */
function iterate(subscribe: (listener: () => void) => Subscribed, signal: AbortSignal | undefined): AsyncIterator<WatchUpdate> {
  let wake = (): void => undefined;
  let isClosed = false;
  async function* updates(): AsyncGenerator<WatchUpdate, void> {
    signal?.throwIfAborted();
    const { subscription, end } = subscribe(() => wake());
    const unlisten = onAbort(signal, () => wake());
    try {
      for (let last = LOADING; !isClosed;) {
        signal?.throwIfAborted();
        const { snapshot, failure } = subscription.view;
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
