/** `putMany`, `getMany` and `deleteMany`: concurrent calls under one time limit, each with its own result. An abort rejects the whole. */

import type { Client } from "./client.js";
import { endedBy } from "./ended-by.js";
import { errorOf, StoreError } from "./errors.js";
import type { Reader } from "./get.js";
import { type Limits, signalsOf, throwIfEnded } from "./limits.js";
import { warnOfUnknown } from "./option-names.js";
import { throughOutage } from "./patience.js";
import { PIECE_BYTES, type Pieces, piecesOf } from "./pieces.js";
import type { Writer } from "./put.js";
import type { ManyResult, ObjectInfo, ObjectResponse, PutItem } from "./types.js";
import { check } from "./words.js";

/** Streams open at once. A stream is read before it can queue, which takes up to 2 MiB. */
const STREAMS_MAX = 16;

interface Entry {
  readonly at: number;
  readonly item: PutItem;
  readonly pieces: Pieces;
}

/** Results in the order of the items. Rejects if no node can be reached at all. */
export function putMany(client: Client, writer: Writer, items: readonly PutItem[], limits: Limits): Promise<ManyResult<ObjectInfo>[]> {
  const reading = new AbortController();
  return endedBy(reading, signalsOf(limits), () => putAll(client, writer, items, limits, reading.signal));
}

/** `reading` ends the waits for streams. */
async function putAll(
  client: Client, writer: Writer, items: readonly PutItem[], limits: Limits, reading: AbortSignal,
): Promise<ManyResult<ObjectInfo>[]> {
  const results = new Array<ManyResult<ObjectInfo>>(items.length);
  // Before the first await: the caller may reuse its buffers.
  const entries = items.flatMap((item, at): Entry[] => {
    try {
      warnOfUnknown("putMany item", item);
      return [{ at, item, pieces: piecesOf(item.body, item.key, reading) }];
    } catch (error) {
      results[at] = failed(error);
      return [];
    }
  });
  const put = async ({ at, item, pieces }: Entry): Promise<void> => {
    results[at] = await settled(writer.put(item, pieces, () => limits), limits);
  };
  const streams = entries.filter(({ pieces }) => pieces.size === undefined).values();
  const putStreams = async (): Promise<void> => {
    for (const entry of streams) {
      await put(entry);
    }
  };
  try {
    await client.load(limits);
    if (items.length > 0) {
      await throughOutage(client, limits, () => client.discovery.ready(limits));
    }
    const small = entries.filter(({ pieces }) => (pieces.size ?? Infinity) <= PIECE_BYTES);
    await Promise.all([...small.map(put), ...Array.from({ length: STREAMS_MAX }, putStreams)]);
    // Large bodies last: a timeout applies to each of their steps, while the others share one deadline.
    await Promise.all(entries.filter(({ pieces }) => (pieces.size ?? 0) > PIECE_BYTES).map(put));
    return results;
  } finally {
    entries.forEach(({ pieces }) => pieces.end());
  }
}

/** Results in the order of the keys. */
export async function getMany(client: Client, reader: Reader, keys: readonly string[], limits: Limits): Promise<ManyResult<ObjectResponse>[]> {
  await client.load(limits);
  return Promise.all(keys.map((key) => settled(reader.get(key, {}, limits), limits)));
}

/** Results in the order of the keys. */
export function deleteMany(keys: readonly string[], remove: (key: string) => Promise<boolean>, limits: Limits): Promise<ManyResult<boolean>[]> {
  throwIfEnded(limits);
  check(Array.isArray(keys), "the keys must be an array");
  return Promise.all(keys.map((key) => settled(remove(key), limits)));
}

async function settled<T>(call: Promise<T>, { signal }: Limits): Promise<ManyResult<T>> {
  try {
    return { ok: true, value: await call };
  } catch (error) {
    signal?.throwIfAborted();
    return failed(error);
  }
}

function failed(cause: unknown): ManyResult<never> {
  const message = "internal client error: please report this";
  return { ok: false, error: cause instanceof StoreError ? cause : errorOf({ code: "internal", message }, { cause }) };
}
