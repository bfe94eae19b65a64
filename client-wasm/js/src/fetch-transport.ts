/** Requests by fetch: everywhere, but with no word on how much was sent. */

import { concatenated, readInto } from "./buffers.js";
import { isGrpcWeb, readMessages } from "./grpc-web.js";
import { requestIdOf } from "./request-id.js";
import { NoReplyError, type Transport, type TransportReply, type TransportRequest } from "./transport.js";

/** Carries requests by fetch. */
export class FetchTransport implements Transport {
  readonly #fetch: typeof fetch;

  constructor(fetchFunction: typeof fetch) {
    this.#fetch = fetchFunction;
  }

  async send(request: TransportRequest): Promise<TransportReply> {
    const { url, headers, body, signal, room, onMessage } = request;
    // A browser's own refuses to be called as a method of anything else.
    const send = this.#fetch;
    try {
      // A redirect that is not followed is no gRPC reply: not every workerd takes "error". Nor `cache`, which no POST
      // needs.
      const response = await send(url, {
        method: "POST", headers, body, signal, credentials: "omit", redirect: "manual",
      });
      const onReply = isGrpcWeb(response.headers.get("content-type")) ? request.onReply : undefined;
      const head = { status: response.status, header: (name: string) => response.headers.get(name) };
      if (onMessage !== undefined && onReply !== undefined && response.body !== null) {
        const requestId = requestIdOf(head.header);
        return { ...head, body: await readMessages(response.body, onReply, (message) => onMessage(message, requestId)) };
      }
      const bytes = room !== undefined && response.body !== null
        ? await readInto(response.body, room(), onReply)
        : await bytesOf(response, onReply);
      return { ...head, body: bytes };
    } catch (error) {
      signal.throwIfAborted();
      throw new NoReplyError("no response", !neverConnected(error), error);
    }
  }
}

async function bytesOf(response: Response, onPiece?: (piece: Uint8Array) => void): Promise<Uint8Array<ArrayBuffer>> {
  if (!onPiece || !response.body) {
    return new Uint8Array(await response.arrayBuffer());
  }
  const reader = response.body.getReader();
  const pieces: Uint8Array<ArrayBuffer>[] = [];
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    pieces.push(piece.value);
    onPiece(piece.value);
  }
  const [first] = pieces;
  if (pieces.length === 1 && first !== undefined && ownsBuffer(first)) {
    return first;
  }
  return concatenated(pieces);
}

/** Pieces may share a buffer, as they do in Node: that one must not be handed to a worker. */
function ownsBuffer(piece: Uint8Array): boolean {
  return piece.byteLength === piece.buffer.byteLength;
}

/** Node.js names the system call that failed. The code alone is not enough: an open connection can get EHOSTUNREACH too. */
function neverConnected(error: unknown): boolean {
  const { cause, errors, syscall, code }: Record<string, unknown> = Object(error);
  if (Array.isArray(errors)) {
    // One for each address of the host.
    return errors.length > 0 && errors.every(neverConnected);
  }
  if (syscall !== undefined) {
    return syscall === "connect" || syscall === "getaddrinfo";
  }
  return code === "UND_ERR_CONNECT_TIMEOUT" || (cause !== undefined && neverConnected(cause));
}
