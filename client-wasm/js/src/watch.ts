/** `store.watch`: a lazy handle on a shared view. Stores that connect in the same way share each user's streams, unless they isolate calls. */

import { onAbort } from "./abort.js";
import type { Client } from "./client.js";
import { hasFewConnections } from "./http-version.js";
import type { Scope } from "./list.js";
import { difference } from "./sorted-list.js";
import type { Credential } from "./tokens.js";
import type { ListPage, StoreOptions } from "./types.js";
import { streamToExtend } from "./watch-placement.js";
import { WatchStream } from "./watch-stream.js";
import { type WatchSource, WatchSubscription } from "./watch-subscription.js";
import type { Watch, WatchChange, WatchUpdate } from "./watch-types.js";
import { LOADING, WatchView } from "./watch-view.js";

/** The shareable streams that have subscribers, each with the identity of its connection. */
const streams = new Map<WatchStream, readonly unknown[]>();

type Joined = ReturnType<WatchSource["join"]>;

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
  watch(scope: Scope, signal: AbortSignal | undefined, isUnlisted: boolean): Watch {
    const identity = this.#identity();
    const source: WatchSource = {
      client: this.#client,
      scope,
      hasChangingUser: typeof this.#options.token === "function",
      join: (credential) => this.#join(identity, scope, isUnlisted, credential),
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
      return own.at(-1) ?? viewsOf(shared, scope, isUnlisted)[0]?.view;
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
    return [values, token, fetch, typeof headers === "function" && headers, this.#client.isolatesCalls, this.#client.parent && this.#client];
  }

  #join(identity: readonly unknown[], scope: Scope, isUnlisted: boolean, credential: Credential | undefined): Joined {
    const [isFixed, alike] = [typeof this.#options.token !== "function", streamsOf(identity)];
    const own = alike.filter((stream) => isFixed || stream.belongsTo(credential));
    if (credential !== undefined) {
      for (const stream of alike) {
        stream.onCredential(credential);
      }
    }
    const shared = viewsOf(own, scope, isUnlisted).find(({ view }) => isFixed || view.token === credential?.token);
    if (shared !== undefined) {
      return shared;
    }
    const stream = streamToExtend(own, this.#client.handle.endpoints.some(hasFewConnections)) ?? this.#newStream(identity, credential);
    const view = new WatchView(scope, isUnlisted, credential?.token);
    stream.views.add(view);
    return { stream, view };
  }

  #newStream(identity: readonly unknown[], credential: Credential | undefined): WatchStream {
    const stream: WatchStream = new WatchStream(this.#client, credential, () => streams.delete(stream));
    if (!this.#client.isolatesCalls) {
      streams.set(stream, identity);
    }
    return stream;
  }
}

/** The streams of open stores that connect in this way, whatever their users. */
function streamsOf(identity: readonly unknown[]): WatchStream[] {
  return [...streams]
    .filter(([{ client }, other]) => !client.closed.aborted && other.every((part, at) => part === identity[at]))
    .map(([stream]) => stream);
}

function viewsOf(among: readonly WatchStream[], scope: Scope, isUnlisted: boolean): Joined[] {
  return among.flatMap((stream) => Array.from(stream.views, (view) => ({ stream, view })))
    .filter(({ view }) => view.isUnlisted === isUnlisted && view.scope.every((part, at) => part === scope[at]));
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
