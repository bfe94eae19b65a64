/** Bodies of puts, read piece by piece: 1 MiB each, but for the last. A file or a stream never is in memory as a whole. */

import { unless } from "./abort.js";
import { Buffers, readInto } from "./buffers.js";
import { InvalidError } from "./errors.js";
import { isArrayBuffer, isBlob, isStream, isUint8Array } from "./realm.js";
import type { PutBody } from "./types.js";

/** Bytes of a piece: one chunk of an object, as `holdfast_core::hash_tree` has it. */
export const PIECE_BYTES = 1 << 20;

/** A body of at most one piece. */
export interface SmallBody {
  readonly size: number;
  /** May be called again for a retry. */
  read(): Promise<Uint8Array<ArrayBuffer>>;
}

/** A body on its way. */
export interface Pieces {
  /** Bytes in all, if that is known. */
  readonly size: number | undefined;
  /** Set if the body is known to be a single piece. */
  readonly small?: SmallBody | undefined;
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
  if (typeof body === "string" || isArrayBuffer(body) || ArrayBuffer.isView(body)) {
    const bytes = typeof body === "string" ? new TextEncoder().encode(body) : body;
    // Not as a Blob, though that would be outside of the page's memory: Chromium cannot read one of some hundred MiB.
    return ofBytes(bytes);
  }
  if (isBlob(body)) {
    return ofBlob(body, key);
  }
  if (isStream(body)) {
    return ofStream(read(body), key, signal);
  }
  if (typeof body === "object" && body !== null && Symbol.asyncIterator in body) {
    return ofStream(body[Symbol.asyncIterator](), key, signal);
  }
  const message = "the body must be a Blob (such as a File), an ArrayBuffer, a typed array, a string, or a stream of typed arrays";
  throw new InvalidError({ code: "invalid", message }, { key });
}

/** Tells whether a body is a single piece. Only a stream is read for that. */
export async function smallOrLarge(pieces: Pieces): Promise<{ readonly small: SmallBody } | { readonly large: Pieces }> {
  if (pieces.size !== undefined) {
    return pieces.small === undefined ? { large: pieces } : { small: pieces.small };
  }
  const first = (await pieces.next(new Buffers())) ?? new Uint8Array();
  const second = first.byteLength < PIECE_BYTES ? undefined : await pieces.next(new Buffers());
  if (second === undefined) {
    // A copy, so that a few queued bytes do not hold a buffer of 1 MiB.
    return { small: inMemory(first.slice()) };
  }
  const begun = [first, second];
  return { large: { ...pieces, next: async (buffers) => begun.shift() ?? pieces.next(buffers) } };
}

function inMemory(bytes: Uint8Array<ArrayBuffer>): SmallBody {
  return { size: bytes.byteLength, read: () => Promise.resolve(bytes) };
}

/** Copied at once, in pieces: there may be no room for all of it in one place, and each goes when it is sent. */
function ofBytes(body: ArrayBuffer | ArrayBufferView): Pieces {
  const bytes = isArrayBuffer(body) ? new Uint8Array(body) : new Uint8Array(body.buffer, body.byteOffset, body.byteLength);
  const first = bytes.slice(0, PIECE_BYTES);
  const pieces = [first];
  for (let at = PIECE_BYTES; at < bytes.byteLength; at += PIECE_BYTES) {
    pieces.push(bytes.slice(at, at + PIECE_BYTES));
  }
  const small = pieces.length === 1 ? inMemory(first) : undefined;
  return { size: bytes.byteLength, small, next: () => Promise.resolve(pieces.shift()), end: () => undefined };
}

function ofBlob(blob: Blob, key: string): Pieces {
  const { size } = blob;
  const checked = async (length: number, read: () => Promise<Uint8Array<ArrayBuffer>>): Promise<Uint8Array<ArrayBuffer>> => {
    try {
      const bytes = await read();
      if (bytes.byteLength !== length) {
        throw new RangeError(`it has ${bytes.byteLength} bytes, not ${length}`);
      }
      return bytes;
    } catch (cause) {
      const message = "the file could not be read: was it moved or changed since it was chosen?";
      throw new InvalidError({ code: "invalid", message }, { key, cause });
    }
  };
  let at = 0;
  return {
    size,
    // Firefox reads a file as it is now. All of it tells whether it has grown; a part would be cut to the old size.
    small: size > PIECE_BYTES ? undefined : { size, read: () => checked(size, async () => new Uint8Array(await blob.arrayBuffer())) },
    async next(buffers) {
      if (at >= size) {
        return undefined;
      }
      const [from, length] = [at, Math.min(size - at, PIECE_BYTES)];
      at += length;
      return checked(length, () => readInto(blob.slice(from, from + length).stream(), buffers.take().subarray(0, length)));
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
          if (!isUint8Array(part.value)) {
            throw new InvalidError({ code: "invalid", message: "a body stream must yield Uint8Arrays" }, { key });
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
