// A shaped network link: a loopback TCP relay that counts bytes. In each direction all connections share one rate.
//
// It adds no latency or loss. The kernel's loopback buffers in front of it hold megabytes, so a sender sees its
// writes complete long before they arrive, as on a link with severe bufferbloat.

import { once } from "node:events";
import { connect, createServer } from "node:net";
import { Transform } from "node:stream";

import { until } from "./wait.mjs";

/** Connections take turns by one Ethernet-sized TCP segment. */
const SEGMENT_BYTES = 1_460;
const TICK_MS = 10;
/** A late timer is made up for by at most this much, so a busy machine neither slows the link nor causes long bursts. */
const CATCH_UP_MS_MAX = 250;

export class Link {
  up = new Direction();
  down = new Direction();
  #sockets = new Set();
  #isOffline = false;

  /** Relays the link's `url` to `targetPort`, unshaped until `bitsPerSecond` of a direction is set. */
  static async open(scope, targetPort) {
    const link = new Link();
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => link.#relay(client, targetPort));
    await once(server.listen(0, "127.0.0.1"), "listening");
    link.url = `http://127.0.0.1:${server.address().port}`;
    scope.defer(() => {
      server.close();
      link.disconnect();
    });
    return link;
  }

  /** Resets all connections, and every new one until `reconnect`. */
  disconnect() {
    this.#isOffline = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  reconnect() {
    this.#isOffline = false;
  }

  #relay(client, port) {
    if (this.#isOffline) {
      client.resetAndDestroy();
      return;
    }
    const server = connect({ host: "127.0.0.1", port, allowHalfOpen: true, noDelay: true });
    this.#forward(client, this.up.stream(), server);
    this.#forward(server, this.down.stream(), client);
  }

  #forward(source, shaper, destination) {
    this.#sockets.add(source);
    source.pipe(shaper).pipe(destination);
    source.on("error", () => destination.destroy());
    source.on("close", () => this.#sockets.delete(source));
    destination.on("close", () => shaper.destroy());
  }
}

/** A token bucket that serves waiting connections round robin. */
class Direction {
  /** 0 delivers nothing, but keeps connections open. */
  bitsPerSecond = Infinity;
  /** Delivered so far, HTTP headers included. */
  bytes = 0;
  #queue = [];
  #creditBytes = 0;
  #isScheduled = false;

  /** Resolves to the bytes that `action` causes, including those of abandoned requests still queued when it ends. */
  async count(action) {
    const before = this.bytes;
    await action();
    await until("the link is idle", () => this.#queue.length === 0);
    return this.bytes - before;
  }

  /** Resolves once `bytes` more have been delivered. */
  after(bytes) {
    const target = this.bytes + bytes;
    return until(`the link has carried ${bytes} bytes`, () => this.bytes >= target);
  }

  stream() {
    const stream = new Transform({
      transform: (chunk, _encoding, done) => {
        if (this.bitsPerSecond === Infinity) {
          this.bytes += chunk.length;
          done(null, chunk);
        } else {
          this.#queue.push({ stream, chunk, done });
          this.#schedule(performance.now());
        }
      },
    });
    return stream;
  }

  #schedule(since) {
    if (this.#isScheduled || this.#queue.length === 0) return;
    this.#isScheduled = true;
    setTimeout(() => {
      const now = performance.now();
      this.#deliver(Math.min(now - since, CATCH_UP_MS_MAX));
      this.#isScheduled = false;
      this.#schedule(now);
    }, TICK_MS).unref();
  }

  #deliver(elapsedMs) {
    this.#creditBytes += (this.bitsPerSecond / 8_000) * elapsedMs;
    while (this.#creditBytes > 0 && this.#queue.length > 0) {
      const { stream, chunk, done } = this.#queue.shift();
      if (stream.destroyed) continue;
      const segment = chunk.subarray(0, SEGMENT_BYTES);
      this.#creditBytes -= segment.length;
      this.bytes += segment.length;
      stream.push(segment);
      if (segment.length === chunk.length) done();
      else this.#queue.push({ stream, chunk: chunk.subarray(segment.length), done });
    }
    // An idle link saves up no credit.
    this.#creditBytes = Math.min(this.#creditBytes, 0);
  }
}
