/** One listener of a watch: finds the stream of its user, and ends with its signal or its store. */

import { onAbort } from "./abort.js";
import type { Client } from "./client.js";
import type { Scope } from "./list.js";
import type { Credential } from "./tokens.js";
import type { WatchStream } from "./watch-stream.js";
import { WatchView } from "./watch-view.js";

/** Where subscriptions to one scope get their listing. */
export interface WatchSource {
  readonly client: Client;
  readonly scope: Scope;
  /** The token comes from a function, so a subscription must ask who the user is before it sees a shared listing. */
  readonly hasChangingUser: boolean;
  /** A stream for this user that has a view of the scope. `credential` is undefined if it is fixed, or its function failed. */
  join(credential: Credential | undefined): { readonly stream: WatchStream; readonly view: WatchView };
}

/** Calls its listener, in a microtask, whenever {@link view} may have news. */
export class WatchSubscription {
  /** A private, empty one until it has joined a stream, and after its store is closed. */
  view: WatchView;
  readonly #source: WatchSource;
  readonly #listener: () => void;
  readonly #unlisten: (() => void)[] = [];
  #leave = (): void => undefined;

  constructor(source: WatchSource, listener: () => void, signal: AbortSignal | undefined) {
    this.#source = source;
    this.#listener = listener;
    this.view = new WatchView(source.scope);
    this.#unlisten.push(onAbort(source.client.closed, () => this.#start()), onAbort(signal, () => this.end()));
    if (!source.client.closed.aborted) {
      this.#start();
    }
  }

  end(): void {
    for (const unlisten of this.#unlisten) {
      unlisten();
    }
    this.#leave();
  }

  #start(): void {
    const { client: { closed, tokens, isolatesCalls }, scope, hasChangingUser } = this.#source;
    const waiting = new WatchView(scope);
    this.#enter(waiting, () => undefined);
    const join = (credential: Credential | undefined): unknown => waiting.listeners.size > 0 && this.#join(credential);
    if (closed.aborted) {
      waiting.onFailed(closed.reason);
    } else if (isolatesCalls && tokens !== undefined) {
      tokens.fork().current().then(join, (error) => waiting.onFailed(error));
    } else if (hasChangingUser) {
      void tokens?.next().catch(() => undefined).then(join);
    } else {
      this.#join(undefined);
    }
  }

  #join(credential: Credential | undefined): void {
    const { stream, view } = this.#source.join(credential);
    // The stream may run on another store, which can be closed first.
    const unlisten = onAbort(stream.client === this.#source.client ? undefined : stream.client.closed, () => this.#start());
    this.#enter(view, () => {
      unlisten();
      stream.onListenersChanged();
    });
    stream.onListenersChanged();
  }

  #enter(view: WatchView, onLeft: () => void): void {
    this.#leave();
    this.view = view;
    view.listen(this.#listener);
    this.#leave = () => {
      view.listeners.delete(this.#listener);
      onLeft();
    };
  }
}
