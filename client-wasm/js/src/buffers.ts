/**
 * Memory for chunks, used again and again. Left to the collector, a hundred MiB of them come together. `transfer(0)` is no
 * cure: Chromium keeps the memory of a buffer that came from a file, the network or a worker until it collects that buffer,
 * which it then no longer counts.
 */

/** A chunk of 1 MiB, and what a reply has around it. */
const BUFFER_BYTES = (1 << 20) + (16 << 10);
/** Above the 16 requests that the core admits at once. */
const SPARE_MAX = 20;

/** A pool with as many buffers as were in use at once. */
export class Buffers {
  readonly #spare: ArrayBuffer[] = [];

  /** With whatever was in it before. */
  take(): Uint8Array<ArrayBuffer> {
    return new Uint8Array(this.#spare.pop() ?? new ArrayBuffer(BUFFER_BYTES));
  }

  /** Nobody looks at these bytes any more, nor at others of their buffer. Those that were not taken here are let be. */
  giveBack({ buffer }: Uint8Array<ArrayBuffer>): void {
    if (buffer.byteLength === BUFFER_BYTES && this.#spare.length < SPARE_MAX) {
      this.#spare.push(buffer);
    }
  }
}

/** One pool for concurrent transfers, so that a queued one holds no memory. It is freed when the last one ends. */
export class SharedBuffers {
  #buffers = new Buffers();
  #users = 0;

  /** Lends the pool until `transfer` settles. */
  async use<T>(transfer: (buffers: Buffers) => Promise<T>): Promise<T> {
    this.#users += 1;
    try {
      return await transfer(this.#buffers);
    } finally {
      this.#users -= 1;
      if (this.#users === 0) {
        this.#buffers = new Buffers();
      }
    }
  }
}

/** Copies the pieces into one array. */
export function concatenated(pieces: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const whole = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.byteLength, 0));
  let at = 0;
  for (const piece of pieces) {
    whole.set(piece, at);
    at += piece.byteLength;
  }
  return whole;
}

/** Readers that are waited for. Else Chromium collects the stream of a file, and its read never ends. */
const awaited = new Set<Reader>();

/**
 * What a stream gives, until it ends or `room` is full; the rest is cancelled. `room` begins with its buffer, which is taken
 * away: the answer has the same memory. `onPiece` is called as bytes come.
 */
export async function readInto(
  stream: ReadableStream<Uint8Array>,
  room: Uint8Array<ArrayBuffer>,
  onPiece?: (piece: Uint8Array) => void,
): Promise<Uint8Array<ArrayBuffer>> {
  const { byteLength: wanted } = room;
  const reader = readerOf(stream);
  let [{ buffer }, length] = [room, 0];
  while (length < wanted) {
    awaited.add(reader);
    const { done, value } = await reader.read(new Uint8Array(buffer, length, wanted - length)).finally(() => awaited.delete(reader));
    // Only a stream that was cancelled keeps it.
    buffer = value?.buffer ?? buffer;
    if (done) {
      break;
    }
    length += value.byteLength;
    onPiece?.(value);
  }
  reader.cancel().catch(() => undefined);
  return new Uint8Array(buffer, 0, length);
}

interface Reader {
  read(into: Uint8Array<ArrayBuffer>): Promise<ReadableStreamReadResult<Uint8Array<ArrayBuffer>>>;
  cancel(): Promise<void>;
}

/** Not every browser's streams write into the reader's memory: there it is copied, and what does not fit is dropped. */
function readerOf(stream: ReadableStream<Uint8Array>): Reader {
  try {
    return stream.getReader({ mode: "byob" });
  } catch {
    const reader = stream.getReader();
    return {
      async read(into) {
        const { done, value } = await reader.read();
        if (done) {
          return { done, value: undefined };
        }
        into.set(value.subarray(0, into.byteLength));
        return { done, value: into.subarray(0, value.byteLength) };
      },
      cancel: () => reader.cancel(),
    };
  }
}
