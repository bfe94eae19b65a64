/** One Watch request to one node: encodes the scopes, and hands each message to its view. No retries. */

import { unless } from "./abort.js";
import type { Client } from "./client.js";
import { isCoreLoaded } from "./core-host.js";
import { errorOf, type Fault, type StoreError } from "./errors.js";
import { now } from "./limits.js";
import { encodeList } from "./list.js";
import { infoOf, readFault, readList } from "./messages.js";
import { encode, type Field, Message } from "./protobuf.js";
import type { WatchView } from "./watch-view.js";

/** Two missed heartbeats, which nodes send every 10 s, and some slack. */
export const SILENCE_MS_MAX = 25_000;
/** Aborts a call whose scopes are out of date. It is no failure. */
export const REOPEN = Symbol();
/** Aborts a call without a seat once it has listed all its scopes. It is no failure. */
export const REST = Symbol();
/** A new request is not worth saving less than this. */
const WASTED_BYTES_MIN = 16 << 10;
/** A typical encoded ObjectInfo. */
const LISTED_OBJECT_BYTES = 150;

/** Its owner ends it through the controller, after which no view gets a message from it. */
export class WatchCall {
  /** By their index in the request. */
  readonly views: (WatchView | undefined)[] = [];
  /** Whether the node has accepted the request. */
  isOpen = false;
  /** How long the first listings took, in ms. */
  listingMs = 0;
  readonly #began = now();
  readonly #incomplete = new Set<WatchView>();
  #isSeated = true;
  readonly #client: Client;
  readonly #controller: AbortController;
  /** Received for dropped views. */
  #wastedBytes = 0;

  constructor(client: Client, controller: AbortController) {
    this.#client = client;
    this.#controller = controller;
  }

  /** Without a seat, the call ends as soon as all its views are complete. */
  setSeated(isSeated: boolean): void {
    this.#isSeated = isSeated;
    this.#restIfDue();
  }

  /** Stops delivering to a view. */
  drop(view: WatchView): void {
    const scope = this.views.indexOf(view);
    if (scope >= 0) {
      this.views[scope] = undefined;
      if (!this.views.some(Boolean)) {
        this.#controller.abort(REOPEN);
      }
      this.#onListed(view);
    }
  }

  /** Rejects with the reason for the stream's end. */
  async run(url: string, token: string | undefined, views: readonly WatchView[]): Promise<never> {
    const { signal } = this.#controller;
    const scopes = views.flatMap((view) => this.#add(view));
    if (scopes.length === 0) {
      throw REOPEN;
    }
    let timer: ReturnType<typeof setTimeout> | undefined;
    const onSilence = (): void => this.#controller.abort(errorOf({ code: "timeout", message: `${url} stopped responding` }));
    const onReply = (): void => {
      signal.throwIfAborted();
      clearTimeout(timer);
      timer = setTimeout(onSilence, SILENCE_MS_MAX);
    };
    const onMessage = (bytes: Uint8Array, requestId: string | undefined): void => {
      signal.throwIfAborted();
      this.#onMessage(bytes, url, token, requestId);
    };
    onReply();
    const request = { url, path: "holdfast.v1.Watch/Watch", parts: [encode(scopes)], signal, onReply, onMessage };
    const reply = await unless(signal, this.#client.channel.send(request, token)).finally(() => clearTimeout(timer));
    const fault: Fault = "fault" in reply ? reply.fault : { code: "network", message: "the stream ended", requestId: reply.requestId };
    throw errorOf(fault, { endpoint: url });
  }

  #add(view: WatchView): Field[] {
    try {
      const scope = isCoreLoaded() ? this.#client.handle.use((core) => core.listRequest(...view.scope, "", 0)) : encodeList(view.scope);
      this.views.push(view);
      this.#incomplete.add(view);
      return view.isUnlisted ? [[1, scope], [2, this.views.length - 1]] : [[1, scope]];
    } catch (error) {
      view.onFailed(error as StoreError);
      return [];
    }
  }

  #onMessage(bytes: Uint8Array, endpoint: string, token: string | undefined, requestId: string | undefined): void {
    const { handle, discovery, firstReads } = this.#client;
    if (!isCoreLoaded()) {
      firstReads.preloadSoon();
    }
    // Failover needs the other nodes' addresses. Refreshing them on heartbeats would be most of an idle page's traffic.
    if (!this.isOpen || !discovery.isReady) {
      discovery.refreshSoon();
    }
    this.isOpen = true;
    if (bytes.byteLength === 0) {
      return;
    }
    const message = new Message(bytes);
    const scope = message.number(1);
    const [view, [present], [detail]] = [this.views[scope], message.repeated(4), message.repeated(6)];
    if (view === undefined) {
      // A new request relists the other scopes, so a dropped one stays until it has wasted as much as that costs.
      const objects = this.views.reduce((sum, each) => sum + (each?.snapshot.objects.length ?? 0), 0);
      this.#wastedBytes += bytes.byteLength;
      if (this.#wastedBytes > WASTED_BYTES_MIN + objects * LISTED_OBJECT_BYTES) {
        this.#controller.abort(REOPEN);
      }
    } else if (detail !== undefined) {
      // The core reads an ErrorDetail only inside a google.rpc.Status.
      const status = encode([[3, encode([[2, detail]])]]);
      const error = errorOf({ ...readFault(handle, status) as Fault, requestId }, { endpoint });
      if (error.retryable) {
        this.#controller.abort(error);
      } else {
        view.onFailed(error);
        this.drop(view);
      }
    } else {
      const { objects = [], prefixes = [] } = present === undefined ? {} : readList(handle, present);
      const [listing, listed] = [message.number(2) === 1, message.number(3) === 1];
      view.onMessage({ listing, listed, objects: objects.map(infoOf), prefixes, absent: message.texts(5) });
      if (listed) {
        view.token = token;
        this.#onListed(view);
      }
    }
  }

  #onListed(view: WatchView): void {
    if (this.#incomplete.delete(view)) {
      this.listingMs = now() - this.#began;
      this.#restIfDue();
    }
  }

  #restIfDue(): void {
    if (!this.#isSeated && this.isOpen && this.#incomplete.size === 0) {
      this.#controller.abort(REST);
    }
  }
}
