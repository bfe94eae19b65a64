/**
 * Puts of more than 1 MiB: chunks that are sent several at a time, each with its hash, and then the word that makes them an
 * object. A file that is picked again after the page was closed goes on where it was: its upload has the same name.
 */

import { unless } from "./abort.js";
import { type Buffers, concatenated } from "./buffers.js";
import type { Client } from "./client.js";
import { holds } from "./conditions.js";
import { Method } from "./core-host.js";
import { endedBy } from "./ended-by.js";
import { type ErrorCode, errorOf, NotFoundError, StoreError } from "./errors.js";
import { isDenial } from "./failure.js";
import type { Ticket } from "./flow-queue.js";
import { atLeast, type Limits, limitsOf } from "./limits.js";
import { infoOf, readWhole, type WireInfo } from "./messages.js";
import { Mutation } from "./mutation.js";
import type { Operation } from "./operation.js";
import { patiently, throughOutage } from "./patience.js";
import { PIECE_BYTES, type Pieces, piecesOf } from "./pieces.js";
import { PLACEHOLDER_HASH, type PutHead } from "./put-head.js";
import { isFile } from "./realm.js";
import { admit, DRY_RUN, run } from "./run.js";
import type { ObjectInfo, PutBody, PutOptions } from "./types.js";
import { type UploadNote, UploadNotes } from "./upload-notes.js";

/** As `holdfast_core::upload` has it. */
const OBJECT_BYTES_MAX = 100 * 2 ** 30;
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
  readonly head: PutHead;
  readonly body: PutBody;
  readonly onProgress: PutOptions["onProgress"];
  /** A timeout applies to each step anew. */
  readonly limits: Limits;
}

/** Sends the pieces, and makes them an object. */
export async function putLarge(large: LargePut, pieces: Pieces): Promise<ObjectInfo> {
  const { client, head, head: { bucket, key }, body } = large;
  if ((pieces.size ?? 0) > OBJECT_BYTES_MAX) {
    throw errorOf({ code: "too-large", message: "an object can be at most 100 GiB", limit: OBJECT_BYTES_MAX });
  }
  // The cluster's feature level decides how chunks are framed, and whether it can store the put's headers.
  await throughOutage(client, limitsOf(undefined, large.limits.signal), (limits) => client.discovery.ready(limits));
  client.handle.use((core) => head.encode(core, DRY_RUN, PLACEHOLDER_HASH, 0));
  const name = fileName(bucket, key, body);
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

/** Goes on with `next` after a refusal with one of these codes. An error with a cause is a proxy's or the file's. */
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
  return endedBy(stop, [large.limits.signal], () => large.client.uploadBuffers.use(async (buffers) => {
    const upload = new LargeUpload(large, pieces, buffers, name, stop);
    // Where it does not hold, what an earlier try has brought stays: the user may choose to replace the object.
    await upload.checkCondition();
    upload.begin();
    let canGoOn = false;
    const ticks = large.onProgress && setInterval(() => large.limits.gate?.isPaused || upload.report(), PROGRESS_EVERY_MS);
    try {
      await upload.sendChunks();
      return await upload.complete();
    } catch (error) {
      canGoOn = upload.stop(error, kept);
      throw error;
    } finally {
      clearInterval(ticks);
      await upload.end(canGoOn);
    }
  }));
}

interface Chunk {
  readonly hash: Uint8Array;
  readonly piece: Uint8Array<ArrayBuffer>;
}

class LargeUpload {
  /** Where chunks go back to once they are sent. */
  readonly #buffers: Buffers;
  readonly #large: LargePut;
  readonly #pieces: Pieces;
  /** Ends what is under way: a chunk has failed, or the put is ended. */
  readonly #stop: AbortController;
  readonly #key: string;
  readonly #id: Uint8Array<ArrayBuffer>;
  /** The id is made of the file: another try finds what is there. */
  readonly #isNamed: boolean;
  #note: UploadNote | undefined;
  readonly #hashes: Uint8Array[] = [];
  readonly #underWay = new Map<number, { loaded: number; sent: Promise<void> }>();
  #size = 0;
  #done = 0;

  constructor(large: LargePut, pieces: Pieces, buffers: Buffers, name: string | undefined, stop: AbortController) {
    const { client, head } = large;
    this.#large = large;
    this.#pieces = pieces;
    this.#buffers = buffers;
    this.#stop = stop;
    this.#key = head.key;
    this.#isNamed = name !== undefined;
    this.#id = name === undefined
      ? crypto.getRandomValues(new Uint8Array(16))
      : new Uint8Array(client.handle.use((core) => core.hash(client.handle.fill(core, new TextEncoder().encode(name))))).slice(0, 16);
  }

  /** A condition that is false now is told before gigabytes are sent. What decides is the one at the end. */
  async checkCondition(): Promise<void> {
    const { client, head: { bucket, condition } } = this.#large;
    if (condition === "") {
      return;
    }
    const head: Operation<string> = {
      path: "holdfast.v1.Objects/Head", bucket, key: this.#key,
      encode: (core) => core.headRequest(bucket, this.#key),
      read: (message) => readWhole<{ info: WireInfo }>(client.handle, Method.Head, message).info.version,
    };
    const currentVersion = await throughOutage(client, this.#limits(), (limits) => run(client, head, limits)).catch((error: unknown) => {
      if (error instanceof NotFoundError) {
        return null;
      }
      // A caller may have the right to write without the right to read.
      if (error instanceof StoreError && isDenial(error.code)) {
        return undefined;
      }
      throw error;
    });
    if (currentVersion !== undefined && !holds(condition, currentVersion)) {
      throw errorOf({ code: "condition-failed", message: "precondition failed: nothing was sent", currentVersion }, { key: this.#key });
    }
  }

  /** Its first chunk comes next. */
  begin(): void {
    const { client, head: { bucket }, body } = this.#large;
    if (this.#isNamed && isFile(body)) {
      this.#note = new UploadNotes(client.handle.endpoints, bucket).begin(this.#key, body, this.#id);
    }
    this.report();
  }

  /** See {@link UploadNote.end}. */
  async end(canGoOn: boolean): Promise<void> {
    await this.#note?.end(canGoOn);
  }

  /** Reads, hashes and sends all chunks, as fast as the queue admits them. */
  async sendChunks(): Promise<void> {
    const there = this.#isNamed ? await this.#uploaded() : new Set();
    const { size } = this.#pieces;
    for (let index = 0; this.#size < (size ?? Infinity); index += 1) {
      // A queued file takes no memory. A stream is read first, because a silent one must not hold a ticket.
      const early = size === undefined || there.has(index) ? undefined : await this.#admit(Math.min(size - this.#size, PIECE_BYTES));
      const chunk = await this.#read(index).catch((error: unknown) => {
        early?.release();
        throw error;
      });
      if (chunk === undefined) {
        break;
      }
      if (there.has(index)) {
        this.#sent(chunk.piece);
      } else {
        const sent = this.#send(index, chunk, early ?? await this.#admit(chunk.piece.byteLength));
        sent.catch((error: unknown) => this.#stop.abort(error));
        this.#underWay.set(index, { loaded: 0, sent });
      }
    }
    await Promise.all(Array.from(this.#underWay.values(), ({ sent }) => sent));
  }

  /** Makes it an object, once all chunks are there. */
  async complete(): Promise<ObjectInfo> {
    const { client, head, limits: { gate } } = this.#large;
    await gate?.ready();
    const { handle } = client;
    const hashes = concatenated(this.#hashes);
    const { result: root } = await unless(this.#stop.signal, client.hasher.run(handle, { kind: "root", size: this.#size }, hashes));
    const workMs = this.#size / SEALED_BYTES_PER_MS;
    const operation: Operation<ObjectInfo> = {
      path: "holdfast.v1.Chunks/Complete",
      bucket: head.bucket,
      key: this.#key,
      mutation: new Mutation(),
      workMs,
      encode: (core, envelope) => core.completeRequest(head.encode(core, envelope, root, 0), this.#id, this.#size),
      read: (message) => infoOf(readWhole<{ info: WireInfo }>(handle, Method.Put, message).info),
    };
    return throughOutage(client, atLeast(this.#limits(), COMPLETE_MS + 2 * workMs), (limits) => run(client, operation, limits));
  }

  /** Tells the page how far it is. */
  report(): void {
    const loaded = Array.from(this.#underWay.values()).reduce((sum, chunk) => sum + chunk.loaded, this.#done);
    const progress = { loaded, total: this.#pieces.size ?? this.#size };
    // Of a stream nothing may be known yet, and 0 of 0 reads as done.
    if (progress.total > 0) {
      this.#large.onProgress?.(progress);
    }
  }

  /** It has failed: what is under way ends, and what came is given up, unless another try can go on with it: whether it can. */
  stop(error: unknown, kept: readonly ErrorCode[]): boolean {
    this.#stop.abort(error);
    const mayHaveHappened = error instanceof StoreError && error.code === "outcome-unknown";
    // What fills the disks does not stay there for the day that another try may take.
    const canGoOn = this.#isNamed && error instanceof StoreError
      && (error.retryable && error.code !== "disk-full" || error.code === "unauthenticated" || kept.includes(error.code));
    if (mayHaveHappened || canGoOn) {
      return true;
    }
    const { client, head: { bucket }, limits } = this.#large;
    abortUpload(client, bucket, this.#key, this.#id, limitsOf(limits.timeoutMs)).catch(() => undefined);
    return false;
  }

  /** A chunk's timeout starts when it has its ticket. */
  async #admit(bytes: number): Promise<Ticket> {
    const { client, limits: { gate } } = this.#large;
    return (await admit(client, { download: false, bytes }, limitsOf(undefined, this.#stop.signal, gate))).ticket;
  }

  /** Undefined at the end of a stream. Rejects as soon as another chunk fails. */
  async #read(index: number): Promise<Chunk | undefined> {
    const { handle, hasher } = this.#large.client;
    const given = await unless(this.#stop.signal, this.#pieces.next(this.#buffers));
    if (given === undefined) {
      return undefined;
    }
    const { result: hash, bytes: piece } = await unless(this.#stop.signal, hasher.run(handle, { kind: "chunk", index }, given));
    this.#hashes.push(hash);
    this.#size += piece.byteLength;
    return { hash, piece };
  }

  /** The chunks that an earlier try has brought. A node may have to hash them first. */
  async #uploaded(): Promise<Set<number>> {
    const { client, head: { bucket } } = this.#large;
    const { handle } = client;
    const list = about("List", bucket, this.#key, this.#id, (message) =>
      handle.use((core) => core.uploadedChunks(handle.fill(core, message))));
    const ranges = await patiently(this.#limits(), (limits) => run(client, list, limits));
    const there = new Set<number>();
    for (let at = 0; at + 1 < ranges.length; at += 2) {
      const [first = 0, count = 0] = ranges.subarray(at, at + 2);
      for (let index = first; index < first + count; index += 1) {
        there.add(index);
      }
    }
    return there;
  }

  /** The first try uses and releases the ticket; later ones queue again. */
  async #send(index: number, { hash, piece }: Chunk, ticket: Ticket): Promise<void> {
    const { client, head: { bucket } } = this.#large;
    const operation: Operation<void> = {
      path: "holdfast.v1.Chunks/Write",
      bucket,
      key: this.#key,
      chunk: index,
      uploadBytes: piece.byteLength,
      encode: (core) => [core.writeChunkRequest(bucket, this.#key, this.#id, index, hash, piece.byteLength), piece],
      read: () => undefined,
      onUpload: (loaded) => this.#moved(index, loaded),
    };
    await patiently(this.#limits(), (limits) => run(client, operation, limits, ticket));
    this.#underWay.delete(index);
    this.#sent(piece);
  }

  #sent(piece: Uint8Array<ArrayBuffer>): void {
    this.#done += piece.byteLength;
    this.#note?.onTaken(this.#done);
    this.#buffers.giveBack(piece);
    this.report();
  }

  #moved(index: number, loaded: number): void {
    const chunk = this.#underWay.get(index);
    if (chunk !== undefined) {
      chunk.loaded = Math.max(chunk.loaded, loaded);
      this.report();
    }
  }

  #limits(): Limits {
    const { timeoutMs, gate } = this.#large.limits;
    return limitsOf(timeoutMs, this.#stop.signal, gate);
  }
}

function about<T>(method: "List" | "Abort", bucket: string, key: string, id: Uint8Array, read: Operation<T>["read"]): Operation<T> {
  return { path: `holdfast.v1.Chunks/${method}`, bucket, key, read, encode: (core) => core.uploadRequest(bucket, key, id) };
}

/** What tells a file on its way to an object from others, also when it is picked again; undefined: it is none. */
function fileName(bucket: string, key: string, body: unknown): string | undefined {
  if (!isFile(body)) {
    return undefined;
  }
  return JSON.stringify([bucket, key, body.name, body.size, body.lastModified, body.type]);
}
