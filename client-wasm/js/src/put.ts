/** Routes a put by its size: into a batch, as one request, or in chunks. */

import { callingUser } from "./authorized-call.js";
import type { BatchItem, BatchKind } from "./batch.js";
import type { Batcher } from "./batcher.js";
import { REQUEST_BYTES_MAX } from "./channel.js";
import type { Client } from "./client.js";
import { type Core, Method } from "./core-host.js";
import { attributed } from "./failure.js";
import { FRAME_HEADER_BYTES } from "./grpc-web.js";
import type { Limits } from "./limits.js";
import { infoOf, readPutMany, readWhole, type WireInfo } from "./messages.js";
import { Mutation } from "./mutation.js";
import type { Envelope } from "./operation.js";
import type { PartLoader } from "./parts/loader.js";
import { throughOutage } from "./patience.js";
import { type Pieces, type SmallBody, smallOrLarge } from "./pieces.js";
import { PLACEHOLDER_HASH, PutHead } from "./put-head.js";
import { DRY_RUN, run } from "./run.js";
import type { ObjectInfo, PutItem, PutOptions } from "./types.js";

/** The largest body that joins a batch, and the largest batch. */
interface BatchSizes {
  readonly bodyBytesMax: number;
  readonly bytesMax: number;
}

/** Independent calls wait for each other in a batch, so these take about a second at 2 Mbit/s. */
export const COALESCED_PUTS: BatchSizes = { bodyBytesMax: 16 << 10, bytesMax: 256 << 10 };
/** The items of `putMany` finish together anyway. */
export const BULK_PUTS: BatchSizes = { bodyBytesMax: 500 << 10, bytesMax: REQUEST_BYTES_MAX - FRAME_HEADER_BYTES };
/** A quarter of a node's limit, so that several batches are in flight at once. */
const BATCH_ITEMS_MAX = 250;
/** Room for the varints that a dry run underestimates: the node's incarnation, the attempt, the item's length. */
const ENVELOPE_BYTES_MAX = 24;

/** Writes objects to one bucket. */
export class Writer {
  readonly #client: Client;
  readonly #parts: PartLoader;
  readonly #bucket: string;
  readonly #bodyBytesMax: number;
  readonly #kind: BatchKind<ObjectInfo>;
  #batcher: Batcher<ObjectInfo> | undefined;

  constructor(client: Client, parts: PartLoader, bucket: string, { bodyBytesMax, bytesMax }: BatchSizes) {
    const read: BatchKind<ObjectInfo>["read"] = (message) =>
      readPutMany(client.handle, message).map((result) => ("error" in result ? result : { value: infoOf(result.info) }));
    this.#client = client;
    this.#parts = parts;
    this.#bucket = bucket;
    this.#bodyBytesMax = bodyBytesMax;
    this.#kind = { path: "holdfast.v1.Objects/PutMany", download: false, itemsMax: BATCH_ITEMS_MAX, bytesMax, read };
  }

  /** Stores `pieces`, the body of `put`. Calls `startClock` after a stream's first MiB, which may be as slow as it likes. */
  async put(put: PutItem, pieces: Pieces, startClock: () => Limits, onProgress?: PutOptions["onProgress"]): Promise<ObjectInfo> {
    const client = this.#client;
    const head = new PutHead(this.#bucket, put);
    const body = await smallOrLarge(pieces);
    const limits = startClock();
    try {
      await client.load(limits);
      if (client.discovery.isReady) {
        // Before validation, which depends on the cluster's feature level.
        client.discovery.refreshSoon();
      } else {
        // An invalid put fails without waiting for a node.
        client.handle.use((core) => head.encode(core, DRY_RUN, PLACEHOLDER_HASH, 0));
      }
      if ("large" in body) {
        await client.monitor.ready(limits);
        const large = { client, head, body: put.body, limits, onProgress };
        return await this.#parts.use("large", limits, (part) => client.delayClose(part.putLarge(large, body.large)));
      }
      await callingUser(limits);
      const mutation = new Mutation();
      return await throughOutage(client, limits, async () => {
        await client.discovery.ready(limits);
        const item = this.#item(head, body.small, mutation, onProgress);
        this.#batcher ??= new client.engine.Batcher(client, this.#kind);
        return body.small.size <= this.#bodyBytesMax ? this.#batcher.submit(item, limits) : run(client, item.operation, limits);
      }).catch((error: unknown) => Promise.reject(attributed(error, head.key, mutation)));
    } catch (error) {
      limits.signal?.throwIfAborted();
      throw attributed(error, head.key);
    }
  }

  /** One try. A file is in memory only from its admission to the end of the try. */
  #item(head: PutHead, { size, read }: SmallBody, mutation: Mutation, onProgress: PutOptions["onProgress"]): BatchItem<ObjectInfo> {
    const { handle } = this.#client;
    let bytes = new Uint8Array();
    let hash = PLACEHOLDER_HASH;
    const encode = (core: Core, envelope: Envelope, asItem: boolean): Uint8Array => head.encode(core, envelope, hash, size, asItem);
    return {
      bytes: handle.use((core) => encode(core, DRY_RUN, true)).byteLength + ENVELOPE_BYTES_MAX + size,
      encode: (core, envelope) => [encode(core, envelope, true), bytes],
      operation: {
        path: "holdfast.v1.Objects/Put",
        bucket: head.bucket,
        key: head.key,
        mutation,
        uploadBytes: size,
        async prepare() {
          bytes = await read();
          hash = handle.use((core) => core.hash(handle.fill(core, bytes)));
        },
        encode: (core, envelope) => [encode(core, envelope, false), bytes],
        read: (message) => infoOf(readWhole<{ info: WireInfo }>(handle, Method.Put, message).info),
        onUpload: onProgress && ((loaded) => onProgress({ loaded, total: size })),
      },
    };
  }
}
