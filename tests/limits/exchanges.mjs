// Single requests over HTTP/1.1 and HTTP/2 whose bodies the caller writes, and whose responses are never read beyond
// their first bytes. Nothing here throws: the node may refuse or cut off any of them.

import { constants } from "node:http2";

class Exchange {
  /** The HTTP status, or "grpc N" for a refusal in gRPC's headers. */
  status;
  isClosed = false;
  /** Resolves with the response's headers, or when the node closes the request without any. */
  answered = new Promise((resolve) => {
    this.onAnswer = resolve;
  });
  #onWritten;

  /** Resolves once the transport has taken `bytes`, or never will. */
  writeTo(stream, bytes) {
    if (this.isClosed || !stream.writable) return Promise.resolve(this.onClose());
    return new Promise((resolve) => {
      this.#onWritten = resolve;
      stream.write(bytes, () => resolve());
    });
  }

  onResponse(status, grpcStatus) {
    this.status = grpcStatus === undefined ? String(status) : `grpc ${grpcStatus}`;
    this.onAnswer();
  }

  onClose() {
    this.isClosed = true;
    this.onAnswer();
    this.#onWritten?.();
  }
}

/** Has a connection of its own. Without `length`, the body is chunked. */
export class Http1Exchange extends Exchange {
  #socket;
  #isChunked;

  constructor(node, { method, path, headers }, length) {
    super();
    this.#isChunked = length === undefined;
    const framing = this.#isChunked ? { "transfer-encoding": "chunked" } : { "content-length": length };
    const lines = Object.entries({ host: new URL(node.url).host, ...headers, ...framing }).map(([name, value]) => `${name}: ${value}\r\n`);
    this.#socket = node.connect();
    this.#socket.on("error", () => this.onClose()).on("close", () => this.onClose());
    this.#socket.once("data", (bytes) => {
      this.#socket.pause();
      const head = bytes.toString("latin1", 0, 4096).split("\r\n\r\n")[0];
      this.onResponse(head.split(" ")[1], head.match(/^grpc-status: (\d+)/m)?.[1]);
    });
    this.#socket.write(`${method} ${path} HTTP/1.1\r\n${lines.join("")}\r\n`);
  }

  write(bytes) {
    if (!this.#isChunked || bytes.length === 0) return this.writeTo(this.#socket, bytes);
    this.writeTo(this.#socket, `${bytes.length.toString(16)}\r\n`);
    this.writeTo(this.#socket, bytes);
    return this.writeTo(this.#socket, "\r\n");
  }

  /** A body with a length ends by itself, and no chunked one is ever ended. */
  end() {}

  abort() {
    this.#socket.destroy();
  }
}

export class Http2Exchange extends Exchange {
  #stream;

  constructor(session, { method, path, headers }, length) {
    super();
    const framing = length === undefined ? {} : { "content-length": length };
    this.#stream = session.request({ ":method": method, ":path": path, ...headers, ...framing }, { endStream: false });
    this.#stream.on("error", () => this.onClose()).on("close", () => this.onClose());
    this.#stream.on("response", (response) => this.onResponse(response[":status"], response["grpc-status"]));
  }

  write(bytes) {
    return this.writeTo(this.#stream, bytes);
  }

  end() {
    this.#stream.end();
  }

  /** Unlike `close`, which first ends the body, this only resets the stream. */
  abort() {
    this.#stream.destroy(Object.assign(new Error("abandoned"), { code: constants.NGHTTP2_CANCEL }));
  }
}
