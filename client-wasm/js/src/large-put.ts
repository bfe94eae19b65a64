/**
 * Puts of more than 1 MiB: chunks that are sent several at a time, each with its hash, and then the word that makes them an
 * object. A file that is picked again after the page was closed goes on where it was: its upload has the same name.
 */

import { Buffers } from "./buffers.js";
import { freshOpId, type Operation, run } from "./call.js";
import { type Client, type Limits, now } from "./client.js";
import { Method } from "./core-host.js";
import { endedBy } from "./ended-by.js";
import { type ErrorCode, errorOf, NotFoundError, StoreError } from "./errors.js";
import { infoOf, readWhole, type WireInfo } from "./messages.js";
import { patiently } from "./patience.js";
import { type Pieces, piecesOf, unless } from "./pieces.js";
import { conditionOf } from "./put.js";
import type { ObjectInfo, PutItem, PutOptions } from "./types.js";
import type { UploadControl } from "./upload-control.js";
import { type UploadNote, UploadNotes } from "./upload-notes.js";
import { metadataOf, text } from "./words.js";

/** As `holdfast_core::upload` has it. */
const OBJECT_BYTES_MAX = 100 * 2 ** 30;
/** Chunks under way at once: at first, and at most. Browsers open six connections to a node over HTTP/1.1. */
const WIDTH_FIRST = 2;
const WIDTH_MAX = 6;
/** A chunk that took less, in ms, lets more of them go at once; one that took longer, fewer. */
const QUICK_MS = 500;
const SLOW_MS = 4_000;
/** Progress is told so often, in ms, also while no byte moves: a page can show a speed, and that the put is alive. */
const PROGRESS_EVERY_MS = 125;
/** It takes long to make much durable, in ms. */
const COMPLETE_MS = 120_000;
/** A slow disk makes so many bytes durable in a ms. */
const SEALED_BYTES_PER_MS = 8_192;

/** How nodes refuse chunks that are not those of one object, or not any more. */
const UNFIT: readonly ErrorCode[] = ["invalid", "checksum-mismatch", "integrity"];
/** How they refuse those of an upload that has become an object, or of which they lack some. */
const OUTDATED: readonly ErrorCode[] = ["invalid"];

/** One put. */
export interface LargePut {
  readonly client: Client;
  readonly bucket: string;
  readonly put: PutItem;
  readonly onProgress: PutOptions["onProgress"];
  readonly control: UploadControl;
  /** How long each step may take, in ms. */
  readonly stepMs: number;
}

/** Sends the pieces, and makes them an object. */
export async function putLarge(large: LargePut, pieces: Pieces): Promise<ObjectInfo> {
  const { body, key } = large.put;
  const name = fileName(large.bucket, key, body);
  if (name === undefined) {
    return send(large, pieces, name);
  }
  // Another tab may put the same file, and have finished it or given it up meanwhile: see again what is there.
  return send(large, pieces, name, OUTDATED)
    .catch(onRefused(OUTDATED, () => send(large, piecesOf(body, key), name)))
    // What is there under this name is not this file: it was changed and kept its date, or a disk has damaged it.
    .catch(onRefused(UNFIT, () => send(large, piecesOf(body, key), undefined)));
}

/** Gives an upload's space back, unless it has become an object. */
export function abortUpload(client: Client, bucket: string, key: string, id: Uint8Array, limits: Limits): Promise<void> {
  return run(client, about("Abort", bucket, key, id, () => undefined), limits);
}

/** Goes on with `next` after a refusal with one of these codes. What has a cause is the page's: its file cannot be read. */
function onRefused<T>(codes: readonly ErrorCode[], next: () => Promise<T>): (error: unknown) => Promise<T> {
  return async (error) => {
    if (error instanceof StoreError && codes.includes(error.code) && error.cause === undefined) {
      return next();
    }
    throw error;
  };
}

/** One try. What has come stays after an error with one of the codes `kept`: the next try goes on with it. */
async function send(
  large: LargePut,
  pieces: Pieces,
  name: string | undefined,
  kept: readonly ErrorCode[] = [],
): Promise<ObjectInfo> {
  const stop = new AbortController();
  return endedBy(stop, [large.control.signal], async () => {
    const upload = new LargeUpload(large, pieces.size, name, stop);
    // Where it does not hold, what an earlier try has brought stays: the user may choose to replace the object.
    await upload.checkCondition();
    upload.begin();
    let canGoOn = false;
    const ticks = large.onProgress && setInterval(() => large.control.isPaused || upload.report(), PROGRESS_EVERY_MS);
    try {
      // A stream may say nothing for long: a chunk that has failed is told at once.
      const next = (): ReturnType<Pieces["next"]> => unless(stop.signal, pieces.next(upload.buffers));
      for (let piece = await next(); piece !== undefined; piece = await next()) {
        await upload.add(piece);
      }
      return await upload.complete();
    } catch (error) {
      canGoOn = upload.stop(error, kept);
      throw error;
    } finally {
      clearInterval(ticks);
      await upload.end(canGoOn);
    }
  });
}

class LargeUpload {
  /** Where chunks go back to once they are sent. */
  readonly buffers = new Buffers();
  readonly #large: LargePut;
  readonly #total: number | undefined;
  /** Ends what is under way: a chunk has failed, or the put is ended. */
  readonly #stop: AbortController;
  readonly #key: string;
  readonly #contentType: string;
  readonly #metadata: string[];
  readonly #condition: string;
  readonly #id: Uint8Array<ArrayBuffer>;
  /** The id is made of the file: another try finds what is there. */
  readonly #isNamed: boolean;
  #note: UploadNote | undefined;
  #there: Promise<Set<number>> | undefined;
  readonly #hashes: Uint8Array[] = [];
  readonly #underWay = new Map<number, { loaded: number; sent: Promise<void> }>();
  #width = WIDTH_FIRST;
  #size = 0;
  #done = 0;

  constructor(large: LargePut, total: number | undefined, name: string | undefined, stop: AbortController) {
    const { client, put } = large;
    this.#large = large;
    this.#total = total;
    this.#stop = stop;
    this.#key = text(put.key, "the key");
    this.#contentType = text(put.contentType ?? (put.body instanceof Blob ? put.body.type : ""), "the content type");
    this.#metadata = metadataOf(put.metadata);
    this.#condition = conditionOf(put);
    this.#isNamed = name !== undefined;
    this.#id = name === undefined
      ? crypto.getRandomValues(new Uint8Array(16))
      : new Uint8Array(client.handle.use((core) => core.hash(client.handle.fill(core, new TextEncoder().encode(name))))).slice(0, 16);
    // What breaks a rule is refused before anything is sent.
    if (total !== undefined && total > OBJECT_BYTES_MAX) {
      throw errorOf({ code: "too-large", message: "an object has 100 GiB at most", limit: OBJECT_BYTES_MAX }, { key: this.#key });
    }
    client.handle.use((core) => this.#encode(core, freshOpId(core), false, "", 1, new Uint8Array(32)));
  }

  /** A condition that is false now is told before gigabytes are sent. What decides is the one at the end. */
  async checkCondition(): Promise<void> {
    const { client, bucket, put: { ifMatch, ifNoneMatch } } = this.#large;
    if (ifMatch === undefined && ifNoneMatch === undefined) {
      return;
    }
    const head: Operation<string> = {
      path: "holdfast.v1.Objects/Head", bucket, key: this.#key,
      encode: (core) => core.headRequest(bucket, this.#key),
      read: (message) => readWhole<{ info: WireInfo }>(client.handle, Method.Head, message).info.version,
    };
    const currentVersion = await run(client, head, this.#limits()).catch((error: unknown) => {
      if (error instanceof NotFoundError) {
        return null;
      }
      throw error;
    });
    const holds = ifNoneMatch !== undefined ? currentVersion === null : ifMatch === "*" ? currentVersion !== null : ifMatch === currentVersion;
    if (!holds) {
      throw errorOf({ code: "condition-failed", message: "the condition does not hold: nothing was sent", currentVersion }, { key: this.#key });
    }
  }

  /** Its first chunk comes next. */
  begin(): void {
    const { client, bucket, put: { body } } = this.#large;
    if (this.#isNamed && body instanceof File) {
      this.#note = new UploadNotes(client.endpoints, bucket).begin(this.#key, body, this.#id);
    }
    this.report();
  }

  /** See {@link UploadNote.end}. */
  async end(canGoOn: boolean): Promise<void> {
    await this.#note?.end(canGoOn);
  }

  /** Takes the next chunk, and returns when the one after it may come. */
  async add(given: Uint8Array<ArrayBuffer>): Promise<void> {
    const { handle, hasher } = this.#large.client;
    const index = this.#hashes.length;
    const { result: hash, bytes: piece } = await unless(this.#stop.signal, hasher.run(handle, { kind: "chunk", index }, given));
    while (this.#underWay.size >= this.#width) {
      await Promise.race(Array.from(this.#underWay.values(), ({ sent }) => sent));
    }
    await unless(this.#stop.signal, this.#large.control.ready());
    // One that failed while nobody waited for it.
    this.#stop.signal.throwIfAborted();
    this.#hashes.push(hash);
    this.#size += piece.byteLength;
    if (this.#isNamed && (await (this.#there ??= this.#uploaded())).has(index)) {
      this.#sent(piece);
      return;
    }
    const sent = this.#send(index, hash, piece).finally(() => this.#underWay.delete(index));
    sent.catch((error: unknown) => this.#stop.abort(error));
    this.#underWay.set(index, { loaded: 0, sent });
  }

  /** Makes it an object, once all chunks are there. */
  async complete(): Promise<ObjectInfo> {
    await Promise.all(Array.from(this.#underWay.values(), ({ sent }) => sent));
    this.#stop.signal.throwIfAborted();
    const { client, bucket, control } = this.#large;
    await control.ready();
    const { handle } = client;
    const hashes = new Uint8Array(this.#hashes.length * 32);
    this.#hashes.forEach((hash, index) => hashes.set(hash, index * 32));
    const { result: root } = await unless(this.#stop.signal, client.hasher.run(handle, { kind: "root", size: this.#size }, hashes));
    const workMs = this.#size / SEALED_BYTES_PER_MS;
    const operation: Operation<ObjectInfo> = {
      path: "holdfast.v1.Chunks/Complete",
      bucket,
      key: this.#key,
      op: handle.use((core) => freshOpId(core)),
      workMs,
      encode: (core, op, retry, url, attempt) => this.#encode(core, op, retry, url, attempt, root),
      read: (message) => infoOf(readWhole<{ info: WireInfo }>(handle, Method.Put, message).info),
    };
    const limits = this.#limits();
    return run(client, operation, { ...limits, deadline: Math.max(limits.deadline, now() + COMPLETE_MS + 2 * workMs) });
  }

  /** Tells the page how far it is. */
  report(): void {
    const loaded = Array.from(this.#underWay.values()).reduce((sum, chunk) => sum + chunk.loaded, this.#done);
    const progress = { loaded, total: this.#total ?? this.#size };
    // Of a stream nothing may be known yet, and 0 of 0 reads as done.
    if (progress.total > 0) {
      // What it throws is the caller's, not the put's.
      queueMicrotask(() => this.#large.onProgress?.(progress));
    }
  }

  /** It has failed: what is under way ends, and what came is given up, unless another try can go on with it: whether it can. */
  stop(error: unknown, kept: readonly ErrorCode[]): boolean {
    this.#stop.abort(error);
    const mayHaveHappened = error instanceof StoreError && error.code === "outcome-unknown";
    // What fills the disks does not stay there for the day that another try may take.
    const canGoOn = this.#isNamed && error instanceof StoreError
      && (error.retryable && error.code !== "disk-full" || kept.includes(error.code));
    if (mayHaveHappened || canGoOn) {
      return true;
    }
    const { client, bucket, stepMs } = this.#large;
    abortUpload(client, bucket, this.#key, this.#id, { deadline: now() + stepMs, signal: undefined }).catch(() => undefined);
    return false;
  }

  #encode(core: Parameters<Operation<ObjectInfo>["encode"]>[0], op: Uint8Array, retry: boolean, url: string, attempt: number, root: Uint8Array): Uint8Array {
    const put = core.putRequest(
      this.#large.bucket, this.#key, op, this.#condition, retry, url, attempt, this.#contentType, this.#metadata, root, 0, false,
    );
    return core.completeRequest(put, this.#id, this.#size);
  }

  /** The chunks that an earlier try has brought. A node may have to hash them first. */
  async #uploaded(): Promise<Set<number>> {
    const { client, bucket } = this.#large;
    const { handle } = client;
    const list = about("List", bucket, this.#key, this.#id, (message) =>
      handle.use((core) => core.uploadedChunks(handle.fill(core, message))));
    const ranges = await this.#patiently((limits) => run(client, list, limits));
    const there = new Set<number>();
    for (let at = 0; at + 1 < ranges.length; at += 2) {
      const [first = 0, count = 0] = ranges.subarray(at, at + 2);
      for (let index = first; index < first + count; index += 1) {
        there.add(index);
      }
    }
    return there;
  }

  /** Sends a chunk. */
  async #send(index: number, hash: Uint8Array, piece: Uint8Array<ArrayBuffer>): Promise<void> {
    const { client, bucket } = this.#large;
    const operation: Operation<void> = {
      path: "holdfast.v1.Chunks/Write",
      bucket,
      key: this.#key,
      chunk: index,
      body: piece,
      encode: (core) => core.writeChunkRequest(bucket, this.#key, this.#id, index, hash, piece.byteLength),
      read: () => undefined,
      onProgress: ({ loaded }) => this.#moved(index, loaded),
    };
    await this.#patiently(async (limits) => {
      const began = now();
      await run(client, operation, limits);
      this.#adapt(now() - began);
    });
    this.#underWay.delete(index);
    this.#sent(piece);
  }

  #sent(piece: Uint8Array<ArrayBuffer>): void {
    this.#done += piece.byteLength;
    this.#note?.onTaken(this.#done);
    this.buffers.giveBack(piece);
    this.report();
  }

  #adapt(tookMs: number): void {
    if (tookMs < QUICK_MS) {
      this.#width = Math.min(this.#width + 1, WIDTH_MAX);
    } else if (tookMs > SLOW_MS) {
      this.#width = Math.max(this.#width - 1, 1);
    }
  }

  #moved(index: number, loaded: number): void {
    const chunk = this.#underWay.get(index);
    if (chunk !== undefined) {
      chunk.loaded = Math.max(chunk.loaded, loaded);
      this.report();
    }
  }

  /** Again and again where the line is down for a while, but not while the put is paused. */
  #patiently<T>(step: (limits: Limits) => Promise<T>): Promise<T> {
    const { control, stepMs } = this.#large;
    return patiently({ stepMs, signal: this.#stop.signal, ready: () => control.ready() }, step);
  }

  #limits(): Limits {
    return { deadline: now() + this.#large.stepMs, signal: this.#stop.signal };
  }
}

function about<T>(method: "List" | "Abort", bucket: string, key: string, id: Uint8Array, read: Operation<T>["read"]): Operation<T> {
  return { path: `holdfast.v1.Chunks/${method}`, bucket, key, read, encode: (core) => core.uploadRequest(bucket, key, id) };
}

/** What tells a file on its way to an object from others, also when it is picked again; undefined: it is none. */
function fileName(bucket: string, key: string, body: unknown): string | undefined {
  if (typeof File !== "function" || !(body instanceof File)) {
    return undefined;
  }
  return JSON.stringify([bucket, key, body.name, body.size, body.lastModified, body.type]);
}
