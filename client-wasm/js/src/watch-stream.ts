/** Keeps one request open for one user's changing set of views: reconnects, refreshes the token, and decides which errors are final. */

import { unless } from "./abort.js";
import type { Caller } from "./caller.js";
import { requestIdOfRejection } from "./channel.js";
import type { Client } from "./client.js";
import { hasWebAssembly } from "./core-host.js";
import { errorOf, type Fault, StoreError } from "./errors.js";
import { backoffMs, limitsOf, now, sleep } from "./limits.js";
import { Refusal } from "./refusal.js";
import type { Credential } from "./tokens.js";
import { ANONYMOUS, UNNAMED } from "./user.js";
import { REOPEN, REST, WatchCall } from "./watch-call.js";
import { WatchNodes } from "./watch-nodes.js";
import { isHidden, restMs, WatchSeat } from "./watch-seat.js";
import type { WatchView } from "./watch-view.js";

/** The first and the longest pause. A stream that has outlasted the longest resets the backoff. */
const [BACKOFF_MS_MIN, BACKOFF_MS_MAX] = [250, 10_000];
/** An error that is not retryable is final after this many: the next try may have a fresh token, or an upgraded node. */
const REFUSALS_MAX = 3;
/** So many UTF-16 units are within the 1,024 bytes of a prefix. The core judges longer scopes. */
const SHORT_SCOPE_MAX = 341;
const NO_NODE = "the watch has no connection to a node";

/** Stands in while the token function has given nothing. */
const NO_CREDENTIAL: Credential = { token: undefined, user: ANONYMOUS, epoch: -1, obtainedAt: 0 };

/** Holds no timer, listener or request once all its views have failed or lost their listeners. */
export class WatchStream {
  /** Call {@link onListenersChanged} after adding one. */
  readonly views = new Set<WatchView>();
  readonly client: Client;
  readonly #caller: Caller;
  readonly #nodes: WatchNodes;
  readonly #seat = new WatchSeat();
  readonly #onEmpty: () => void;
  /** Ends the current attempt or pause. Undefined while the stream is not running. */
  #controller: AbortController | undefined;
  /** The running call, or the last one while the stream rests. */
  #call: WatchCall | undefined;
  /** Where the running call goes. */
  #url: string | undefined;
  #failures = 0;
  #refusals = 0;
  /** The next attempt must refresh this credential. */
  #refused: Credential | undefined;

  /** Without a `credential`, it belongs to the user of its first token. */
  constructor(client: Client, credential: Credential | undefined, onEmpty: () => void) {
    this.client = client;
    this.#caller = client.newCaller(credential ?? NO_CREDENTIAL);
    this.#nodes = new WatchNodes(client);
    this.#onEmpty = onEmpty;
  }

  /** Whether the holder of this credential may add a view, which replaces the request by one with the current token. */
  belongsTo({ user, token }: Credential = NO_CREDENTIAL): boolean {
    return user === this.#caller.user && (user !== UNNAMED || token === this.#caller.latest?.token);
  }

  /** A new watch has obtained this credential. Another user's stream ends, and one that is not open tries the new token. */
  onCredential(credential: Credential): void {
    if (credential.token !== this.#caller.latest?.token && !(this.belongsTo(credential) && this.#call?.isOpen)) {
      this.#controller?.abort(REOPEN);
    }
  }

  /** Deferred, so that one React commit causes at most one request, and resubscribing under StrictMode causes none. */
  onListenersChanged(): void {
    queueMicrotask(() => {
      for (const view of this.views) {
        if (view.listeners.size === 0) {
          this.views.delete(view);
          this.#call?.drop(view);
        }
      }
      if (this.views.size === 0) {
        this.#onEmpty();
      }
      const active = this.#active();
      if (active.length === 0 || active.some((view) => this.#call?.views.includes(view) === false)) {
        this.#controller?.abort(REOPEN);
      } else if (this.#controller === undefined) {
        void this.#run();
      }
    });
  }

  #active(): WatchView[] {
    return this.client.closed.aborted ? [] : [...this.views].filter((view) => view.failure === undefined);
  }

  async #run(): Promise<void> {
    const onOnline = (): void => {
      this.#failures = 0;
      this.#controller?.abort(REOPEN);
    };
    const { connection, monitor } = this.client;
    const unsubscribe = connection.subscribe((state) => (state === "online" ? onOnline() : this.#controller?.abort(monitor.offlineError(NO_NODE))));
    // The browser may have changed its network, and left the stream on a dead connection.
    globalThis.addEventListener?.("online", onOnline);
    globalThis.document?.addEventListener("visibilitychange", this.#onVisibility);
    while (this.#active().length > 0) {
      this.#controller = new AbortController();
      const pauseMs = await this.#attempt(this.#controller);
      if (pauseMs > 0 && this.#active().length > 0) {
        this.#controller = new AbortController();
        await sleep(pauseMs, this.#controller.signal).catch(() => undefined);
      }
    }
    this.#controller = undefined;
    unsubscribe();
    globalThis.removeEventListener?.("online", onOnline);
    globalThis.document?.removeEventListener("visibilitychange", this.#onVisibility);
    this.#call = undefined;
    this.#seat.leave();
  }

  readonly #onVisibility = (): void => {
    const call = this.#call;
    if (this.#url !== undefined) {
      void this.#seat.claim(this.#url).then((isSeated) => call?.setSeated(isSeated));
    } else if (!isHidden()) {
      this.#controller?.abort(REOPEN);
    }
  };

  /** Runs one request to its end, and returns the pause before the next. */
  async #attempt(controller: AbortController): Promise<number> {
    const [{ signal }, caller, began] = [controller, this.#caller, now()];
    const call = new WatchCall(this.client, controller);
    let url = "";
    let credential: Credential | undefined;
    this.#call = undefined;
    try {
      const [{ monitor }, limits] = [this.client, limitsOf(undefined, { signal })];
      if (monitor.holds() && monitor.isOffline) {
        throw monitor.offlineError(NO_NODE);
      }
      await monitor.ready(limits);
      if (!this.client.firstReads.areDue || this.#active().some(({ scope }) => scope.join("").length > SHORT_SCOPE_MAX)) {
        await this.client.load(limits);
        // Reports invalid endpoints.
        this.client.handle.use(() => undefined);
      }
      url = await this.#nodes.choose(signal);
      const refused = this.#refused;
      this.#refused = undefined;
      credential = await unless(signal, refused === undefined ? caller.credential() : caller.refresh(refused));
      [this.#call, this.#url] = [call, url];
      void this.#seat.claim(url).then((isSeated) => call.setSeated(isSeated));
      return await call.run(url, credential?.token, this.#active());
    } catch (cause) {
      if (call.isOpen) {
        this.#refusals = 0;
        this.#failures = now() - began > BACKOFF_MS_MAX ? 0 : this.#failures;
      }
      if (cause === REST) {
        this.#failures = 0;
        return restMs(call.listingMs);
      }
      this.#call = undefined;
      return cause === REOPEN ? 0 : this.#onError(storeErrorOf(cause, url, this.client.monitor.hint), call.isOpen, credential);
    } finally {
      this.#url = undefined;
      controller.abort();
    }
  }

  #onError(error: StoreError, wasOpen: boolean, credential: Credential | undefined): number {
    if (error.code === "user-changed") {
      for (const view of this.views) {
        view.clear();
        view.onFailed(error);
      }
      return 0;
    }
    // Offline, a token function cannot reach its provider either.
    const isRefusal = !error.retryable && !wasOpen && !this.client.monitor.isWaiting;
    this.#refusals += isRefusal ? 1 : 0;
    if (error.code !== "unauthenticated") {
      this.#nodes.onFailed();
    } else if (credential !== undefined && this.#refusals < 2) {
      // An expiry is routine. The application may have renewed the token by now, so only a refusal forces a refresh.
      this.#refused = wasOpen ? undefined : credential;
      return backoffMs(0, BACKOFF_MS_MIN, BACKOFF_MS_MAX);
    }
    // A grant that has ended does not come back.
    const hasGrantEnded = error.code === "forbidden" && this.client.grant !== "";
    const lacksCore = error.code === "invalid" && !hasWebAssembly();
    const isFinal = this.#refusals >= REFUSALS_MAX || hasGrantEnded || lacksCore;
    for (const view of this.#active()) {
      if (isFinal) {
        view.onFailed(error);
      } else {
        view.onInterrupted(error);
      }
    }
    if (isFinal) {
      this.#refusals = 0;
      this.#failures = 0;
    }
    return backoffMs(this.#failures++, BACKOFF_MS_MIN, BACKOFF_MS_MAX);
  }
}

function storeErrorOf(cause: unknown, url: string, hint: string): StoreError {
  if (cause instanceof Refusal) {
    return cause.toError(url, 1);
  }
  const fault: Fault = { code: "network", message: NO_NODE, requestId: requestIdOfRejection(cause) };
  return cause instanceof StoreError ? cause : errorOf(fault, { cause, hint });
}
