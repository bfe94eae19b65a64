/** A get: reads its options at once, waits for the core, and leaves the requests to fetcher.ts. */

import { callingUser } from "./authorized-call.js";
import type { Buffers } from "./buffers.js";
import type { Client } from "./client.js";
import { versionOf } from "./conditions.js";
import { errorOf } from "./errors.js";
import { attributed } from "./failure.js";
import type { Fetcher } from "./fetcher.js";
import type { Limits } from "./limits.js";
import { throughOutage } from "./patience.js";
import { PIECE_BYTES } from "./pieces.js";
import { monotonic } from "./progress.js";
import type { ByteRange, GetOptions, ObjectResponse } from "./types.js";
import { text } from "./words.js";

/** The largest body that a batch returns (larger ones are fetched alone), and the most gets in a batch. */
export interface BatchSizes {
  readonly bodyBytesMax: number;
  readonly itemsMax: number;
}

/** Independent calls wait for each other in a batch, so its answer must stay small. */
export const COALESCED_GETS: BatchSizes = { bodyBytesMax: 16 << 10, itemsMax: 100 };
/** The items of `getMany` finish together anyway. */
export const BULK_GETS: BatchSizes = { bodyBytesMax: PIECE_BYTES, itemsMax: 250 };

/** Encoded fields that make the requests of a get name a version. */
export interface VersionSelector {
  readonly get: Uint8Array;
  readonly chunk: Uint8Array;
}

/** Reads objects from one bucket. */
export class Reader {
  readonly #client: Client;
  readonly #bucket: string;
  readonly #sizes: BatchSizes;
  #fetcher: Fetcher | undefined;

  constructor(client: Client, bucket: string, sizes: BatchSizes) {
    this.#client = client;
    this.#bucket = bucket;
    this.#sizes = sizes;
  }

  /** `buffers`: the pool that the body's consumer returns each chunk to, if it does. */
  async get(key: string, options: GetOptions, limits: Limits, buffers?: Buffers, version?: VersionSelector): Promise<ObjectResponse> {
    text(key, "the key");
    const wanted = options.ifMatch === null ? null : versionOf(options.ifMatch ?? "*", "ifMatch");
    const known = versionOf(options.ifNoneMatch ?? "", "ifNoneMatch");
    const range = rangeText(options.range);
    const onProgress = options.onProgress && monotonic(options.onProgress);
    try {
      await this.#client.load(limits);
      await callingUser(limits);
      this.#fetcher ??= new this.#client.engine.Fetcher(this.#client, this.#bucket, this.#sizes);
      const fetcher = this.#fetcher;
      const fetched = await throughOutage(this.#client, limits, () => fetcher.fetch(key, range, known, limits, onProgress, version));
      const currentVersion = fetched.got.info.version;
      if (wanted !== "*" && wanted !== currentVersion) {
        const message = "the object changed: read it again from the start";
        throw errorOf({ code: "condition-failed", message, currentVersion }, { endpoint: fetched.url });
      }
      return fetcher.response(key, fetched, range, limits, buffers, onProgress);
    } catch (error) {
      limits.signal?.throwIfAborted();
      throw attributed(error, key);
    }
  }
}

/** As in HTTP, without the unit; empty for the whole object. */
function rangeText(range: ByteRange | undefined): string {
  if (range === undefined) {
    return "";
  }
  if ("suffix" in range) {
    return `-${range.suffix}`;
  }
  return `${range.start}-${range.end === undefined ? "" : range.end - 1}`;
}
