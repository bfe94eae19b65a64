/**
 * Puts of more than 1 MiB: chunks that are sent several at a time, each with its hash, and then the word that makes them an
 * object. A file that is picked again after the page was closed goes on where it was: its upload has the same name.
 */

import { unless } from "./abort.js";
import { type Buffers, concatenated } from "./buffers.js";
import type { Client } from "./client.js";
import { Method } from "./core-host.js";
import { endedBy } from "./ended-by.js";
import { type ErrorCode, errorOf, StoreError } from "./errors.js";
import type { Ticket } from "./flow-queue.js";
import { atLeast, type Limits, limitsOf, now, signalsOf, throwIfEnded, within } from "./limits.js";
import { infoOf, readWhole, type WireInfo } from "./messages.js";
import { Mutation } from "./mutation.js";
import type { Operation } from "./operation.js";
import { patiently, throughOutage } from "./patience.js";
import { PIECE_BYTES, type Pieces, piecesOf } from "./pieces.js";
import { PLACEHOLDER_HASH, type PutHead } from "./put-head.js";
import { isFile } from "./realm.js";
import { admit, DRY_RUN, run } from "./run.js";
import { ServerUpload } from "./server-upload.js";
import type { ObjectInfo, PutBody, PutOptions } from "./types.js";
import { notesOf } from "./unfinished.js";
import type { UploadNote } from "./upload-notes.js";

/** As `holdfast_core::upload` has it. */
const OBJECT_BYTES_MAX = 100 * 2 ** 30;
/** Progress is told so often, in ms, also while no byte moves: a page can show a speed, and that the put is alive. */
const PROGRESS_EVERY_MS = 125;
/** It takes long to make much durable, in ms. */
const COMPLETE_MS = 120_000;
/** A slow disk makes so many bytes durable in a ms. */
const SEALED_BYTES_PER_MS = 8_192;
/** A refused put waits this long for its upload to be aborted, in ms. After that the Abort goes on in the background. */
const GIVE_UP_WAIT_MS = 3_000;

/** After these the user can sign in again, and resume. */
const SIGNED_OUT: readonly ErrorCode[] = ["unauthenticated", "user-changed", "closed"];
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
  await throughOutage(client, limitsOf(undefined, { ...large.limits, gate: undefined }), (limits) => client.discovery.ready(limits));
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
    const ticks = large.onProgress && setInterval(() => large.limits.gate?.isPaused || upload.report(), PROGRESS_EVERY_MS);
    let isBegun = false;
    let canGoOn = false;
    try {
      // After a refusal here, what an earlier put has brought stays: the user may choose to replace the object.
      const there = await upload.check();
      await upload.begin();
      isBegun = true;
      await upload.sendChunks(there);
      return await upload.complete();
    } catch (error) {
      clearInterval(ticks);
      canGoOn = isBegun && await upload.stop(error, kept);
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
  readonly #held: ServerUpload;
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
    this.#held = new ServerUpload(client, head.bucket, head.key, this.#id);
  }

  /** Rejects before the first chunk if the put would fail now. Returns the chunks that an earlier try has brought. */
  async check(): Promise<ReadonlySet<number>> {
    const { head } = this.#large;
    await this.#held.onResumed(this.#limits());
    const there = this.#isNamed ? await patiently(this.#limits(), (limits) => this.#held.chunks(limits)) : new Set<number>();
    // Chunks that are there count towards the quota already, so checking the whole size would charge them twice.
    if (there.size > 0 || !await this.#held.checkPut(head, this.#pieces.size ?? 0, this.#limits())) {
      await this.#held.checkCondition(head.condition, this.#limits());
    }
    return there;
  }

  /** Its first chunk comes next. */
  async begin(): Promise<void> {
    const { client, head: { bucket }, body } = this.#large;
    if (this.#isNamed && isFile(body)) {
      this.#note = (await notesOf(client, bucket, this.#limits())).begin(this.#key, body, this.#id);
    }
    this.report();
  }

  /** See {@link UploadNote.end}. */
  async end(canGoOn: boolean): Promise<void> {
    await this.#note?.end(canGoOn);
  }

  /** Reads, hashes and sends all chunks, as fast as the queue admits them. */
  async sendChunks(there: ReadonlySet<number>): Promise<void> {
    const { size } = this.#pieces;
    for (let index = 0; this.#size < (size ?? Infinity); index += 1) {
      throwIfEnded(this.#large.limits);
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
  async stop(error: unknown, kept: readonly ErrorCode[]): Promise<boolean> {
    this.#stop.abort(error);
    const mayHaveHappened = error instanceof StoreError && error.code === "outcome-unknown";
    // What fills the disks does not stay there for the day that another try may take.
    const canGoOn = this.#isNamed && error instanceof StoreError
      && (error.retryable && error.code !== "disk-full" || [...SIGNED_OUT, ...kept].includes(error.code));
    if (mayHaveHappened || canGoOn) {
      return true;
    }
    const { client, limits } = this.#large;
    // With its note, the application can discard the upload later.
    const givenUp = client.delayClose(this.#held.giveUp(limits, this.#underWay.size > 0)).then(() => false, () => true);
    if (error instanceof StoreError && !error.retryable) {
      // The next put should find the quota free.
      const hasFailed = await within(now() + GIVE_UP_WAIT_MS, signalsOf(limits), givenUp, () => error).catch(() => undefined);
      if (hasFailed !== undefined) {
        return hasFailed;
      }
    }
    void givenUp.then((hasFailed) => (hasFailed ? this.#note?.restore() : undefined));
    return false;
  }

  /** A chunk's timeout starts when it has its ticket. */
  async #admit(bytes: number): Promise<Ticket> {
    return (await admit(this.#large.client, { download: false, bytes }, limitsOf(undefined, this.#limits()))).ticket;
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
    const { limits } = this.#large;
    return limitsOf(limits.timeoutMs, { ...limits, signal: this.#stop.signal });
  }
}

/** What tells a file on its way to an object from others, also when it is picked again; undefined: it is none. */
function fileName(bucket: string, key: string, body: unknown): string | undefined {
  if (!isFile(body)) {
    return undefined;
  }
  return JSON.stringify([bucket, key, body.name, body.size, body.lastModified, body.type]);
}
