// A bounded set of misbehaving requests, which stay open until the wave is stopped.

import { setTimeout as sleep } from "node:timers/promises";

import { MIB } from "./accounts.mjs";
import { Http1Exchange, Http2Exchange } from "./exchanges.mjs";
import { MISUSES } from "./misuse.mjs";

const TRICKLE_MS = 100;
const POLL_MS = 10;
/** A node that reads slowly but steadily must not prolong a wave. */
const RISE_MS_MAX = 30_000;

export class Wave {
  sentBytes = 0;
  #node;
  #options;
  #exchanges = [];
  #sessions = [];
  #streams = 0;
  #pending = 0;
  #progressAt = performance.now();

  /**
   * `bytesMax` bounds all endless bodies together. With `ignoresRefusals`, bodies continue after a response.
   * `streamsPerConnection` applies to HTTP/2.
   */
  constructor(node, options) {
    this.#node = node;
    this.#options = { bytesMax: Infinity, streamsPerConnection: 32, ignoresRefusals: false, ...options };
  }

  /** Starts `count` requests. An endless body pauses after `bodyBytesMax`, and stays open. */
  add({ route, protocol, misuse, count, bodyBytesMax = 2 * MIB }) {
    for (let index = 0; index < count; index++) {
      const plan = MISUSES[misuse](route, index);
      const exchange =
        protocol === "h1" ? new Http1Exchange(this.#node, route, plan.length) : new Http2Exchange(this.#session(), route, plan.length);
      this.#exchanges.push(exchange);
      this.#pending += 1;
      this.#send(exchange, plan, bodyBytesMax).then(() => {
        this.#pending -= 1;
        this.#progressAt = performance.now();
        return this.#trickle(exchange, plan.rest ?? []);
      });
    }
    this.#progressAt = performance.now();
  }

  /** Resolves when every request has sent what it wants to, or the node has taken nothing for `quietMs`. */
  async risen(quietMs) {
    const deadline = performance.now() + RISE_MS_MAX;
    // Counts polls rather than time, so that a pause of this process does not pass for silence of the node.
    for (let quietPolls = 0; this.#pending > 0 && quietPolls * POLL_MS < quietMs && performance.now() < deadline; ) {
      const before = this.#progressAt;
      await sleep(POLL_MS);
      quietPolls = this.#progressAt === before ? quietPolls + 1 : 0;
    }
  }

  /** Counts the requests by their status. "open" and "closed" ones have none. */
  outcomes() {
    const counts = {};
    for (const { status, isClosed } of this.#exchanges) {
      const outcome = status ?? (isClosed ? "closed" : "open");
      counts[outcome] = (counts[outcome] ?? 0) + 1;
    }
    return counts;
  }

  stop() {
    for (const exchange of this.#exchanges) exchange.abort();
    for (const session of this.#sessions) session.destroy();
  }

  #session() {
    if (this.#streams++ % this.#options.streamsPerConnection === 0) this.#sessions.push(this.#node.session());
    return this.#sessions.at(-1);
  }

  async #send(exchange, { pieces, next }, bodyBytesMax) {
    const { bytesMax, ignoresRefusals } = this.#options;
    let sentBytes = 0;
    for (const piece of slices(pieces)) {
      const isSpent = next === "wait" && (sentBytes >= bodyBytesMax || this.sentBytes >= bytesMax);
      if (isSpent || exchange.isClosed || (exchange.status && !ignoresRefusals)) break;
      await exchange.write(piece);
      sentBytes += piece.length;
      this.sentBytes += piece.length;
      this.#progressAt = performance.now();
    }
    if (next.startsWith("end")) exchange.end();
    if (next === "end") await exchange.answered;
    if (next.endsWith("abort")) {
      // A reset that follows at once would overtake the request.
      await sleep(1);
      exchange.abort();
    }
  }

  async #trickle(exchange, bytes) {
    for (let at = 0; at < bytes.length - 1 && !exchange.isClosed; at++) {
      await exchange.write(bytes.subarray(at, at + 1));
      await sleep(TRICKLE_MS);
    }
  }
}

/** Writes of at most a MiB show progress within a large body. */
function* slices(pieces) {
  for (const piece of pieces) {
    for (let at = 0; at < piece.length; at += MIB) yield piece.subarray(at, at + MIB);
  }
}
