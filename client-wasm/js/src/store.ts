/** The store: what applications use. */

import { Buffers } from "./buffers.js";
import { bytesOf, freshOpId, type Operation, run } from "./call.js";
import { Client, type Limits, now } from "./client.js";
import { CoreHandle, type CoreSource, Method, parse } from "./core-host.js";
import { errorOf, NotFoundError } from "./errors.js";
import { Hasher } from "./hasher.js";
import { streamOf } from "./large-get.js";
import { abortUpload, putLarge } from "./large-put.js";
import { getMany, putMany } from "./many.js";
import { infoOf, readList, readWhole, type WireGot, type WireInfo, type WireList } from "./messages.js";
import { piecesOf, wholeOf } from "./pieces.js";
import { PlatformTransport } from "./platform-transport.js";
import { conditionOf, preparePut } from "./put.js";
import type {
  ByteRange, CallOptions, ClusterOptions, ClusterStatus, CopyOptions, DeleteOptions, GetOptions, Listing, ListOptions, ListPage,
  ManyResult, ObjectHead, ObjectInfo, ObjectResponse, Outcome, PutBody, PutItem, PutOptions, StoreOptions,
  UnfinishedUpload, Upload,
} from "./types.js";
import { UploadControl } from "./upload-control.js";
import { UploadNotes } from "./upload-notes.js";
import { text } from "./words.js";

const TIMEOUT_DEFAULT_MS = 30_000;
/** Nodes copy at least so fast. */
const COPIED_BYTES_PER_MS = 8_192;
/** A day: timers know no "never". */
const TIMEOUT_MAX_MS = 86_400_000;

/** One bucket of a cluster. Cheap to make; keep one per bucket, since it learns which nodes are well. */
export class BaseStore {
  /** The bucket that its keys belong to. */
  readonly bucket: string;
  readonly #client: Client;
  readonly #timeoutMs: number;

  /** @internal */
  constructor(options: StoreOptions, source: CoreSource, hasher = new Hasher()) {
    const endpoints = endpointsOf(options.endpoints);
    this.bucket = text(options.bucket, "the bucket");
    this.#timeoutMs = options.timeout ?? TIMEOUT_DEFAULT_MS;
    this.#client = new Client(source, new CoreHandle(endpoints), hasher, new PlatformTransport(options.fetch));
  }

  /**
   * Writes an object, whole, and answers once a majority of its nodes have it on disk. A file of more than 1 MiB that was put
   * before, and not to its end, goes on where it was: also after the page was closed.
   */
  put(key: string, body: PutBody, options: PutOptions = {}): Upload {
    const control = new UploadControl();
    return control.of(options.signal, () => this.#put(key, body, options, control));
  }

  async #put(key: string, body: PutBody, options: PutOptions, control: UploadControl): Promise<ObjectInfo> {
    control.signal.throwIfAborted();
    const pieces = piecesOf(body, key, control.signal);
    try {
      const read = await wholeOf(pieces);
      // Only now: a stream may be as slow as it likes.
      const limits = this.#limits({ ...options, signal: control.signal });
      await this.#client.load(limits);
      const { onProgress } = options;
      const [client, bucket, put] = [this.#client, this.bucket, { ...options, key, body }];
      const info = "whole" in read
        ? await run(client, { ...preparePut(client, bucket, put, read.whole), onProgress }, limits)
        : await putLarge({ client, bucket, put, onProgress, control, stepMs: limits.deadline - now() }, read.pieces);
      // What the page makes of it does not undo the put.
      queueMicrotask(() => onProgress?.({ loaded: info.size, total: info.size }));
      return info;
    } finally {
      pieces.end();
    }
  }

  /**
   * The files whose puts broke off in this browser within a week, with these endpoints and this bucket: the latest first. Those
   * that a tab is sending now are left out, where the page is a secure context. Empty where there is no IndexedDB.
   */
  async unfinished(): Promise<UnfinishedUpload[]> {
    const notes = new UploadNotes(this.#client.endpoints, this.bucket);
    return (await notes.unfinished()).map((noted) => {
      const { upload, ...told } = noted;
      const discard = (options: CallOptions = {}): Promise<void> =>
        notes.discard(noted, () => abortUpload(this.#client, this.bucket, told.key, upload, this.#limits(options)));
      return { ...told, discard };
    });
  }

  /**
   * Reads an object. Rejects with {@link NotFoundError} if there is none, and never hands over a byte that its hash does not
   * prove: the chunks of 1 MiB that a range touches travel whole.
   */
  get(key: string, options: GetOptions = {}): Promise<ObjectResponse> {
    return this.#get(key, options);
  }

  async #get(key: string, options: GetOptions, buffers?: Buffers): Promise<ObjectResponse> {
    const { handle } = this.#client;
    const wanted = text(options.ifMatch ?? "*", "ifMatch");
    const known = text(options.ifNoneMatch ?? "", "ifNoneMatch");
    const { got, message, url } = await this.#run({
      path: "holdfast.v1.Objects/Get",
      key,
      encode: (core) => core.getRequest(this.bucket, key, rangeText(options.range), known, false),
      read: (message, url) => ({ got: readWhole<WireGot>(handle, Method.Get, message), message, url }),
    }, options);
    const currentVersion = got.info.version;
    if (wanted !== "*" && wanted !== currentVersion) {
      const why = "the object has another version by now: read it from its start";
      throw errorOf({ code: "condition-failed", message: why, currentVersion }, { key, endpoint: url });
    }
    return this.#response(key, got, message, options, this.#url(url, key), buffers);
  }

  /** Writes an object into a file that the user chose (`showSaveFilePicker`), or into any stream. */
  async saveTo(key: string, target: FileSystemFileHandle | WritableStream<Uint8Array>, options: CallOptions = {}): Promise<ObjectInfo> {
    // Another stream may keep what it is given.
    const buffers = "createWritable" in target ? new Buffers() : undefined;
    const { body, info } = await this.#get(key, options, buffers);
    const stream = "createWritable" in target ? toFile(await target.createWritable(), buffers) : target;
    // A file appears once all of it has come.
    await (body ?? new Blob([]).stream()).pipeTo(stream, options.signal === undefined ? {} : { signal: options.signal });
    return info;
  }

  /** What is known of an object without its bytes; null if there is none. */
  async head(key: string, options: CallOptions = {}): Promise<ObjectHead | null> {
    try {
      return await this.#head(key, options);
    } catch (error) {
      if (error instanceof NotFoundError) {
        return null;
      }
      throw error;
    }
  }

  #head(key: string, options: CallOptions): Promise<ObjectHead> {
    const { handle } = this.#client;
    return this.#run({
      path: "holdfast.v1.Objects/Head",
      key,
      encode: (core) => core.headRequest(this.bucket, key),
      read: (message) => {
        const head = readWhole<{ info: WireInfo; replicas: string[] }>(handle, Method.Head, message);
        return { ...infoOf(head.info), replicas: head.replicas };
      },
    }, options);
  }

  /** Deletes an object. False if there was none. */
  async delete(key: string, options: DeleteOptions = {}): Promise<boolean> {
    await this.#client.load(this.#limits(options));
    const { handle } = this.#client;
    const condition = conditionOf(options);
    return this.#run({
      path: "holdfast.v1.Objects/Delete",
      key,
      op: handle.use((core) => freshOpId(core)),
      encode: (core, op, retry, url, attempt) =>
        core.deleteRequest(this.bucket, key, op, condition, retry, url, attempt),
      read: (message) => readWhole<{ deleted: boolean }>(handle, Method.Delete, message).deleted,
      unchanged: (deleted) => !deleted,
    }, options);
  }

  /** Writes what the key `from` holds to the key `to`, with its metadata and content type. The bytes stay on the nodes. */
  async copy(from: string, to: string, options: CopyOptions = {}): Promise<ObjectInfo> {
    return this.#copy("Copy", await this.#head(from, options), to, options);
  }

  async #copy(method: "Copy" | "Rename", { key: from, size }: ObjectInfo, to: string, options: CopyOptions): Promise<ObjectInfo> {
    const { handle } = this.#client;
    const fromVersion = text(options.fromVersion ?? "", "fromVersion");
    const condition = conditionOf(options);
    const workMs = size / COPIED_BYTES_PER_MS;
    const limits = this.#limits(options);
    return run(this.#client, {
      path: `holdfast.v1.Objects/${method}`,
      bucket: this.bucket,
      key: to,
      op: handle.use((core) => freshOpId(core)),
      workMs,
      encode: (core, op, retry, url, attempt) =>
        core.copyRequest(this.bucket, from, fromVersion, to, op, condition, retry, url, attempt),
      read: (message) => infoOf(readWhole<{ info: WireInfo }>(handle, Method.Put, message).info),
    }, { ...limits, deadline: Math.max(limits.deadline, now() + 4 * workMs) });
  }

  /**
   * Gives an object another key: a node copies it, and deletes what was copied. In between both keys are there, at no time
   * neither. What somebody else writes to the old key meanwhile stays. After `outcome-unknown` or an abort both may be there.
   */
  async rename(from: string, to: string, options: CopyOptions = {}): Promise<ObjectInfo> {
    const source = await this.#head(from, options);
    return this.#copy("Rename", source, to, { ...options, fromVersion: options.fromVersion ?? source.version });
  }

  /** Lists the objects whose keys begin with `prefix`. */
  list(prefix = "", options: ListOptions = {}): Listing {
    const pages = (): AsyncGenerator<ListPage, void, undefined> => this.#pages(prefix, options);
    return {
      pages,
      async *[Symbol.asyncIterator]() {
        for await (const page of pages()) {
          yield* page.objects;
        }
      },
    };
  }

  /** Settles a mutation that ended as `outcome-unknown`: `operation` is the error's. */
  async outcome(key: string, operation: string, options: CallOptions = {}): Promise<Outcome> {
    const { handle } = this.#client;
    const id = bytesOf(text(operation, "the operation"));
    return this.#run({
      path: "holdfast.v1.Objects/Outcome",
      key,
      encode: (core) => core.outcomeRequest(this.bucket, key, id),
      read: (message) => {
        const { kind, version } = readWhole<{ kind: Outcome["kind"]; version: string }>(handle, Method.Outcome, message);
        return kind === "committed" ? { kind, version } : { kind };
      },
    }, options);
  }

  /** Many puts in few round trips. Each is on its own; the results come in the order of the items. */
  async putMany(items: readonly PutItem[], options: CallOptions = {}): Promise<ManyResult<ObjectInfo>[]> {
    options.signal?.throwIfAborted();
    return putMany(this.#client, this.bucket, items, this.#limits(options));
  }

  /** Many gets in few round trips. The results come in the order of the keys. */
  async getMany(keys: readonly string[], options: CallOptions = {}): Promise<ManyResult<ObjectResponse>[]> {
    options.signal?.throwIfAborted();
    return getMany(this.#client, this.bucket, keys, this.#limits(options), (key, got, message, url) =>
      this.#response(key, got, message, options, this.#url(url, key)));
  }

  /** The cluster, as the node that answers sees it. */
  cluster(options: ClusterOptions = {}): Promise<ClusterStatus> {
    type Wire = Omit<ClusterStatus, "nodes"> & { nodes: { [name: string]: unknown }[] };
    const { handle } = this.#client;
    return this.#run({
      path: "holdfast.v1.Cluster/Status",
      key: "",
      // StatusRequest has one field: `bool with_places = 1`.
      encode: () => new Uint8Array(options.places === true ? [8, 1] : []),
      read: (message) => {
        const status = readWhole<Wire>(handle, Method.Status, message);
        const flags = (node: { [name: string]: unknown }): object => ({
          ...node, registered: node["registered"] === 1, full: node["full"] === 1, reachable: node["reachable"] === 1, member: node["member"] === 1,
        });
        return { ...status, nodes: status.nodes.map(flags) } as ClusterStatus;
      },
    }, options);
  }

  /**
   * Where an object can be fetched by plain HTTP, for `<img src>` and links: at a node that holds it and seems well now,
   * or the first endpoint.
   */
  async url(key: string): Promise<string> {
    text(key, "the key");
    await this.#client.load(this.#limits({}));
    this.#client.refreshSoon();
    const best = this.#client.handle.use((core) => core.leaderUrl(this.bucket, key));
    return this.#url(best || (this.#client.endpoints[0] ?? ""), key);
  }

  async *#pages(prefix: string, options: ListOptions): AsyncGenerator<ListPage, void, undefined> {
    const { handle } = this.#client;
    const [start, delimiter] = [text(prefix, "the prefix"), text(options.delimiter ?? "", "the delimiter")];
    let token = "";
    do {
      const page: WireList = await this.#run({
        path: "holdfast.v1.Objects/List",
        key: "",
        encode: (core) => core.listRequest(this.bucket, start, delimiter, token, options.pageSize ?? 0),
        read: (message) => readList(handle, message),
      }, options);
      token = page.token;
      yield { objects: page.objects.map(infoOf), prefixes: page.prefixes };
    } while (token !== "");
  }

  #response(
    key: string, got: WireGot, message: Uint8Array<ArrayBuffer>, options: GetOptions, url: string, buffers?: Buffers,
  ): ObjectResponse {
    const info = infoOf(got.info);
    const headers = new Headers({
      "content-type": info.contentType,
      etag: `"${info.version}"`,
      "last-modified": info.modified.toUTCString(),
      "accept-ranges": "bytes",
    });
    let body: BodyInit | null = null;
    if (!got.notModified) {
      const wanted = this.#client.handle.use((core) => core.bytesWanted(rangeText(options.range), info.size));
      const { start, end } = parse<{ start: number; end: number }>(wanted);
      headers.set("content-length", String(end - start));
      if (options.range !== undefined) {
        headers.set("content-range", `bytes ${start}-${end - 1}/${info.size}`);
      }
      const stepMs = options.timeout ?? this.#timeoutMs;
      body = got.upload === ""
        ? message.subarray(got.bodyAt + start, got.bodyAt + end)
        : streamOf({ client: this.#client, bucket: this.bucket, key, got, stepMs, signal: options.signal, buffers }, start, end);
    }
    const status = got.notModified ? 304 : options.range === undefined ? 200 : 206;
    const response = new Response(body, { status, headers });
    return Object.defineProperties(response, { info: { value: info }, url: { value: url } }) as ObjectResponse;
  }

  #run<T>(operation: Omit<Operation<T>, "bucket">, options: CallOptions): Promise<T> {
    return run(this.#client, { ...operation, bucket: this.bucket }, this.#limits(options));
  }

  #limits(options: CallOptions): Limits {
    return { deadline: now() + Math.min(options.timeout ?? this.#timeoutMs, TIMEOUT_MAX_MS), signal: options.signal };
  }

  #url(endpoint: string, key: string): string {
    const path = key.split("/").map(encodeURIComponent).join("/");
    return `${endpoint}/o/${encodeURIComponent(this.bucket)}/${path}`;
  }
}

function endpointsOf(endpoints: string | readonly string[] | undefined): readonly string[] {
  const here = typeof location === "object" && location.origin.startsWith("http") ? [location.origin] : [];
  const list = endpoints === undefined ? here : typeof endpoints === "string" ? [endpoints] : endpoints;
  return list.map((endpoint) => endpoint.replace(/\/+$/, ""));
}

/** Writes into a file, and keeps nothing of what was written. */
function toFile(file: FileSystemWritableFileStream, buffers: Buffers | undefined): WritableStream<Uint8Array<ArrayBuffer>> {
  return new WritableStream({
    async write(bytes) {
      await file.write(bytes);
      buffers?.giveBack(bytes);
    },
    close: () => file.close(),
    abort: (reason) => file.abort(reason),
  });
}

/** As in HTTP, without the unit; empty: all. */
function rangeText(range: ByteRange | undefined): string {
  if (range === undefined) {
    return "";
  }
  if ("suffix" in range) {
    return `-${range.suffix}`;
  }
  return `${range.start}-${range.end === undefined ? "" : range.end - 1}`;
}
