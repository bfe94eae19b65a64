/** The bytes of objects of more than 1 MiB: a stream of chunks, each compared with the object's hash before it is handed over. */

import { withBodyErrors } from "./body-errors.js";
import type { Buffers } from "./buffers.js";
import type { Client } from "./client.js";
import { type Core, parse } from "./core-host.js";
import { endedBy } from "./ended-by.js";
import { bytesOf } from "./hex.js";
import { type Limits, throwIfEnded } from "./limits.js";
import type { WireGot } from "./messages.js";
import type { Operation } from "./operation.js";
import { patiently } from "./patience.js";
import { PIECE_BYTES } from "./pieces.js";
import { run } from "./run.js";
import type { Progress } from "./types.js";

/** Chunks that are asked for before they are read. This bounds memory; the queue decides how many are in flight. */
const AHEAD = 4;
/** A replaced object's file stays for 30 s after each read. While chunks take longer, a read beyond the end renews that. */
const RENEW_EVERY_MS = 10_000;
const READ_PATH = "holdfast.v1.Chunks/Read";

/** Where the bytes are. */
export interface LargeBody {
  readonly client: Client;
  readonly bucket: string;
  readonly key: string;
  readonly got: WireGot;
  /** The node that last sent something, which gets the renewals. */
  url: string;
  /** Those of the get: a timeout applies to each chunk anew. */
  readonly limits: Limits;
  /** Where whoever reads gives each chunk back, if it does. */
  readonly buffers: Buffers | undefined;
  readonly onProgress?: ((progress: Progress) => void) | undefined;
  /** Appended to each request, to read an old version. */
  readonly selector?: Uint8Array | undefined;
}

/** A Response with the bytes from `start` up to, but not with, `end`. Its body may fail when the object is replaced meanwhile. */
export function largeResponse(body: LargeBody, start: number, end: number, init: ResponseInit): Response {
  const stop = new AbortController();
  const pull = pullerOf(body, start, end, stop.signal);
  const stream = new ReadableStream<Uint8Array<ArrayBuffer>>({
    pull: (controller) => pull(controller).catch((error: unknown) => {
      // Nobody reads the chunks after one that failed.
      stop.abort(error);
      throw error;
    }),
    cancel: (reason) => stop.abort(reason),
  }, { highWaterMark: 0 });
  return withBodyErrors(new Response(stream, init), stop.signal);
}

/** The stream's `pull`, which enqueues one chunk and reads ahead. */
function pullerOf(body: LargeBody, start: number, end: number, stop: AbortSignal) {
  const ahead: Promise<Uint8Array<ArrayBuffer>>[] = [];
  const renewDuring = renewer(body);
  let loaded = 0;
  let next = Math.floor(start / PIECE_BYTES);
  return async (controller: ReadableStreamDefaultController<Uint8Array<ArrayBuffer>>): Promise<void> => {
    throwIfEnded(body.limits);
    while (ahead.length < AHEAD && next * PIECE_BYTES < end) {
      const index = next;
      const from = index * PIECE_BYTES;
      const wanted = Math.min(end, from + PIECE_BYTES) - Math.max(start, from);
      let counted = 0;
      // A chunk travels whole, and may do so again.
      const onShare = (share: number): void => {
        const more = Math.floor(share * wanted) - counted;
        if (more > 0) {
          [counted, loaded] = [counted + more, loaded + more];
          body.onProgress?.({ loaded, total: end - start });
        }
      };
      const chunk = renewDuring(readChunk(body, index, stop, onShare)).then((bytes) => {
        onShare(1);
        return bytes.subarray(Math.max(start - from, 0), end - from);
      });
      // It is told when its turn comes.
      chunk.catch(() => undefined);
      ahead.push(chunk);
      next += 1;
    }
    const chunk = ahead.shift();
    if (chunk === undefined) {
      controller.close();
    } else {
      controller.enqueue(await chunk);
    }
  };
}

/** Renews while any read given to it is pending. Renewals bypass the queue and the core's calls, so a late one counts against no node. */
function renewer(body: LargeBody): <T>(read: Promise<T>) => Promise<T> {
  const { client, limits, got } = body;
  let pending = 0;
  let timer: ReturnType<typeof setInterval>;
  let latest: AbortController | undefined;
  const renew = async (): Promise<void> => {
    latest?.abort();
    latest = new AbortController();
    const parts = client.handle.use((core) => readRequest(core, body, Math.ceil(got.info.size / PIECE_BYTES)));
    await client.channel.send({ url: body.url, path: READ_PATH, parts, signal: latest.signal }, (await limits.caller?.credential())?.token);
  };
  return (read) => {
    if (pending++ === 0) {
      timer = setInterval(() => client.monitor.holds() || renew().catch(() => undefined), RENEW_EVERY_MS);
    }
    return read.finally(() => {
      if (--pending === 0) {
        clearInterval(timer);
        latest?.abort();
      }
    });
  };
}

function readRequest(core: Core, { bucket, key, selector, got: { info, upload } }: LargeBody, index: number): Uint8Array[] {
  return [core.readChunkRequest(bucket, key, bytesOf(upload), info.size, bytesOf(info.hash), index), ...(selector ? [selector] : [])];
}

/** `onShare`: how much of it has arrived, below 1. */
function readChunk(body: LargeBody, index: number, stop: AbortSignal, onShare: (share: number) => void): Promise<Uint8Array<ArrayBuffer>> {
  const { client, bucket, key, buffers, got: { info } } = body;
  const { handle, hasher } = client;
  const hash = bytesOf(info.hash);
  const downloadBytes = Math.min(PIECE_BYTES, info.size - index * PIECE_BYTES);
  const operation: Operation<Uint8Array<ArrayBuffer>> = {
    path: READ_PATH,
    bucket,
    key,
    chunk: index,
    downloadBytes,
    onDownload(url) {
      let received = 0;
      return (piece) => {
        body.url = url;
        received += piece.byteLength;
        onShare(Math.min(received, downloadBytes - 1) / downloadBytes);
      };
    },
    encode: (core) => readRequest(core, body, index),
    room: buffers && (() => buffers.take()),
    read: async (message) => {
      const { result, bytes } = await hasher.run(handle, { kind: "verify", size: info.size, hash, index }, message);
      const { bodyAt, bodyBytes } = parse<{ bodyAt: number; bodyBytes: number }>(result);
      return bytes.subarray(bodyAt, bodyAt + bodyBytes);
    },
  };
  const end = new AbortController();
  return endedBy(end, [stop, body.limits.signal], () =>
    patiently({ ...body.limits, signal: end.signal }, (limits) => run(client, operation, limits)));
}
