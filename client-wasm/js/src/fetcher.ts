/** Fetches an object, alone or in a batch, and presents it as a Response. */

import type { BatchKind } from "./batch.js";
import { Batcher } from "./batcher.js";
import type { Buffers } from "./buffers.js";
import type { Client } from "./client.js";
import { type Core, type CoreHandle, Method, parse } from "./core-host.js";
import { inlineProgress } from "./download-progress.js";
import { objectUrl } from "./endpoints.js";
import type { BatchSizes, VersionSelector } from "./get.js";
import { largeResponse } from "./large-get.js";
import type { Limits } from "./limits.js";
import { infoOf, readWhole, readWindows, type WireGot, type WireResult } from "./messages.js";
import type { Operation } from "./operation.js";
import { PIECE_BYTES } from "./pieces.js";
import { run } from "./run.js";
import type { GetOptions, ObjectResponse } from "./types.js";

/** Keys and conditions of one batch. */
const BATCH_BYTES_MAX = 256 << 10;
/** Nodes below this feature level ignore the limit on bodies in a batch. */
const LIMIT_FEATURE_LEVEL = 2;
/** Where a batch is likely to hurt, up to this many concurrent gets go alone. */
const UNBATCHED_MAX = 64;
/** The assumed size of a body that a batch did not return. The core's estimate would follow the batch's short answer. */
const LEFT_OVER_BYTES = 256 << 10;

/** A node's answer; an inline body lies in `message`. */
export interface Fetched {
  readonly got: WireGot;
  readonly message: Uint8Array<ArrayBuffer>;
  readonly url: string;
  readonly version?: VersionSelector | undefined;
}

type OnProgress = GetOptions["onProgress"];

/** For one bucket. The core must be loaded. */
export class Fetcher {
  readonly #client: Client;
  readonly #bucket: string;
  readonly #bodyBytesMax: number;
  readonly #batcher: Batcher<Fetched>;
  #lastBodyBytes = 0;
  #pending = 0;

  constructor(client: Client, bucket: string, { bodyBytesMax, itemsMax }: BatchSizes) {
    const kind: BatchKind<Fetched> = {
      path: "holdfast.v1.Objects/GetMany",
      download: true,
      itemsMax,
      bytesMax: BATCH_BYTES_MAX,
      trailer: (core) => core.getManyLimit(bodyBytesMax),
      read: (message, url) => readGetMany(client.handle, message).map((got) => ("error" in got ? got : { value: { got, message, url } })),
    };
    this.#client = client;
    this.#bucket = bucket;
    this.#bodyBytesMax = bodyBytesMax;
    this.#batcher = new Batcher(client, kind);
  }

  async fetch(key: string, range: string, known: string, limits: Limits, onProgress: OnProgress, version?: VersionSelector): Promise<Fetched> {
    const { handle } = this.#client;
    const encode = (core: Core, asItem: boolean): Uint8Array => core.getRequest(this.#bucket, key, range, known, asItem);
    const item = handle.use((core) => encode(core, true));
    await this.#client.monitor.ready(limits);
    let downloadBytes = 0;
    const encodeItem = (): Uint8Array[] => {
      downloadBytes = LEFT_OVER_BYTES;
      return [item];
    };
    const operation: Operation<Fetched> = {
      path: version ? "holdfast.v1.Versions/Get" : "holdfast.v1.Objects/Get",
      bucket: this.#bucket,
      key,
      get downloadBytes() {
        return downloadBytes;
      },
      encode: (core) => (version ? [encode(core, false), version.get] : encode(core, false)),
      onDownload: onProgress && (() => inlineProgress((size, share) => {
        const { start, end } = this.#wanted(range, size);
        onProgress({ loaded: Math.floor(share * (end - start)), total: end - start });
      })),
      read: (message, { url }) => ({ got: readWhole<WireGot>(handle, Method.Get, message), message, url, version }),
    };
    if (version) {
      return run(this.#client, operation, limits);
    }
    this.#pending += 1;
    try {
      const fetched = this.#pending <= UNBATCHED_MAX && this.#mayBatchHurt()
        ? await run(this.#client, operation, limits)
        : await this.#batcher.submit({ operation, bytes: item.byteLength, encode: encodeItem }, limits);
      this.#lastBodyBytes = fetched.got.upload === "" ? fetched.got.info.size : 0;
      return fetched;
    } finally {
      this.#pending -= 1;
    }
  }

  /** A batch wastes a round trip on large bodies, or, at an old node, returns them all in one slow answer. */
  #mayBatchHurt(): boolean {
    const needsLimit = this.#bodyBytesMax < PIECE_BYTES;
    return this.#lastBodyBytes > this.#bodyBytesMax
      || (needsLimit && this.#client.handle.use((core) => core.featureLevel()) < LIMIT_FEATURE_LEVEL);
  }

  #wanted(range: string, size: number): { start: number; end: number } {
    return parse(this.#client.handle.use((core) => core.bytesWanted(range, size)));
  }

  response(
    key: string, { got, message, url, version }: Fetched, range: string, limits: Limits, buffers: Buffers | undefined, onProgress: OnProgress,
  ): ObjectResponse {
    const [client, bucket, info] = [this.#client, this.#bucket, infoOf(got.info)];
    const headers = new Headers({
      ...asByteStrings(got.info.headers),
      "content-type": info.contentType,
      etag: `"${info.version}"`,
      "last-modified": info.modified.toUTCString(),
      "accept-ranges": "bytes",
    });
    let response: Response;
    if (got.notModified) {
      response = new Response(null, { status: 304, headers });
    } else {
      const { start, end } = this.#wanted(range, info.size);
      onProgress?.({ loaded: got.upload === "" ? end - start : 0, total: end - start });
      headers.set("content-length", String(end - start));
      if (range !== "") {
        headers.set("content-range", `bytes ${start}-${end - 1}/${info.size}`);
      }
      const init = { status: range === "" ? 200 : 206, headers };
      response = got.upload === ""
        ? new Response(message.subarray(got.bodyAt + start, got.bodyAt + end), init)
        : largeResponse({ client, bucket, key, got, url, limits, buffers, onProgress, selector: version?.chunk }, start, end, init);
    }
    // Plain HTTP serves no old version.
    return Object.defineProperties(response, { info: { value: info }, url: { value: version ? "" : objectUrl(url, bucket, key) } }) as ObjectResponse;
  }
}

/** `Headers` throws beyond Latin-1. As from `fetch`, it gets one character for each byte of UTF-8. */
function asByteStrings(headers: Readonly<Record<string, string>> = {}): Record<string, string> {
  return Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, String.fromCharCode(...new TextEncoder().encode(value))]));
}

/** Reads the results of GetMany: bodies lie in `message`. */
function readGetMany(handle: CoreHandle, message: Uint8Array): WireResult<WireGot>[] {
  const results: WireResult<WireGot>[] = [];
  readWindows<{ results: WireResult<WireGot>[] }>(handle, Method.GetMany, message, (window, at) => {
    results.push(...window.results.map((got) => ("error" in got ? got : { ...got, bodyAt: got.bodyAt + at })));
  });
  return results;
}
