/** Bodies of puts, read piece by piece: 1 MiB each, but for the last. A file or a stream never is in memory as a whole. */

import { Buffers, readInto } from "./buffers.js";
import { InvalidError } from "./errors.js";
import type { PutBody } from "./types.js";

/** Bytes of a piece: one chunk of an object, as `holdfast_core::hash_tree` has it. */
export const PIECE_BYTES = 1 << 20;
/** Each piece of a large object has so long at least, in ms: lines may be slow, and several go at a time. */
export const PIECE_MS_MIN = 120_000;

/** A body on its way. */
export interface Pieces {
  /** Bytes in all, if that is known. */
  readonly size: number | undefined;
  /** The next piece, in one of these buffers where it has to be read; undefined after the last. */
  next(buffers: Buffers): Promise<Uint8Array<ArrayBuffer> | undefined>;
  /** No more are wanted: whoever fills a stream may stop. */
  end(): void;
}

/**
 * The pieces of a body, as its bytes are now: the caller may write into its buffer, or hand it on, as soon as this returns.
 * Streams are the exception: they are read as they are needed. `signal` ends the wait for one that gives nothing.
 */
export function piecesOf(body: PutBody, key: string, signal?: AbortSignal): Pieces {
  if (typeof body === "string" || body instanceof ArrayBuffer || ArrayBuffer.isView(body)) {
    const bytes = typeof body === "string" ? new TextEncoder().encode(body) : body;
    // Not as a Blob, though that would be outside of the page's memory: Chromium cannot read one of some hundred MiB.
    return ofBytes(bytes);
  }
  if (body instanceof Blob) {
    return ofBlob(body, key);
  }
  if (typeof ReadableStream === "function" && body instanceof ReadableStream) {
    return ofStream(read(body), key, signal);
  }
  if (typeof body === "object" && body !== null && Symbol.asyncIterator in body) {
    return ofStream(body[Symbol.asyncIterator](), key, signal);
  }
  const message = "a body is a Blob (such as a File), an ArrayBuffer, a typed array, a string, or a stream of typed arrays";
  throw new InvalidError({ code: "invalid", message }, { key });
}

/** A body that is one piece, whole, or else all of its pieces. What is known to be larger is not read yet. */
export async function wholeOf(pieces: Pieces): Promise<{ readonly whole: Uint8Array<ArrayBuffer> } | { readonly pieces: Pieces }> {
  if ((pieces.size ?? 0) > PIECE_BYTES) {
    return { pieces };
  }
  const first = (await pieces.next(new Buffers())) ?? new Uint8Array();
  const second = first.byteLength < PIECE_BYTES ? undefined : await pieces.next(new Buffers());
  if (second === undefined) {
    return { whole: first };
  }
  const begun = [first, second];
  return { pieces: { ...pieces, next: async (buffers) => begun.shift() ?? pieces.next(buffers) } };
}

/** Copied at once, in pieces: there may be no room for all of it in one place, and each goes when it is sent. */
function ofBytes(body: ArrayBuffer | ArrayBufferView): Pieces {
  const bytes = body instanceof ArrayBuffer ? new Uint8Array(body) : new Uint8Array(body.buffer, body.byteOffset, body.byteLength);
  const pieces = [bytes.slice(0, PIECE_BYTES)];
  for (let at = PIECE_BYTES; at < bytes.byteLength; at += PIECE_BYTES) {
    pieces.push(bytes.slice(at, at + PIECE_BYTES));
  }
  return { size: bytes.byteLength, next: () => Promise.resolve(pieces.shift()), end: () => undefined };
}

function ofBlob(blob: Blob, key: string): Pieces {
  const { size } = blob;
  let at = 0;
  return {
    size,
    async next(buffers) {
      if (at >= size) {
        return undefined;
      }
      const [from, length] = [at, Math.min(size - at, PIECE_BYTES)];
      at += length;
      try {
        // Firefox reads a file as it is now. All of it tells whether it has grown; a part would be cut to the old size.
        const bytes = size <= PIECE_BYTES
          ? new Uint8Array(await blob.arrayBuffer())
          : await readInto(blob.slice(from, at).stream(), buffers.take().subarray(0, length));
        if (bytes.byteLength !== length) {
          throw new RangeError(`it has ${bytes.byteLength} bytes, not ${length}`);
        }
        return bytes;
      } catch (cause) {
        const message = "the file could not be read: was it moved or changed since it was chosen?";
        throw new InvalidError({ code: "invalid", message }, { key, cause });
      }
    },
    end: () => undefined,
  };
}

/** By a reader: not every browser lets a stream be iterated over. */
function read(stream: ReadableStream<Uint8Array>): AsyncIterator<Uint8Array> {
  const reader = stream.getReader();
  return {
    next: () => reader.read(),
    async return() {
      await reader.cancel();
      return { done: true, value: undefined };
    },
  };
}

/** What `work` gives, unless the signal comes first. */
export function unless<T>(signal: AbortSignal | undefined, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal?.reason);
    if (signal?.aborted === true) {
      abort();
    }
    signal?.addEventListener("abort", abort);
    work.then(resolve, reject).finally(() => signal?.removeEventListener("abort", abort));
  });
}

function ofStream(parts: AsyncIterator<Uint8Array>, key: string, signal: AbortSignal | undefined): Pieces {
  let rest: Uint8Array = new Uint8Array();
  return {
    size: undefined,
    async next(buffers) {
      const piece = buffers.take();
      let length = 0;
      while (length < PIECE_BYTES) {
        if (rest.byteLength === 0) {
          signal?.throwIfAborted();
          const part = await unless(signal, parts.next());
          if (part.done === true) {
            break;
          }
          if (!(part.value instanceof Uint8Array)) {
            throw new InvalidError({ code: "invalid", message: "a stream to be stored gives Uint8Arrays" }, { key });
          }
          rest = part.value;
        }
        const taken = rest.subarray(0, PIECE_BYTES - length);
        piece.set(taken, length);
        length += taken.byteLength;
        rest = rest.subarray(taken.byteLength);
      }
      return length === 0 ? undefined : piece.subarray(0, length);
    },
    end: () => void parts.return?.().catch(() => undefined),
  };
}
