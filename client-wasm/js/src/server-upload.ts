/** One chunked upload as the nodes hold it: whether they would accept it, which chunks they have, and giving it up. */

import { callingUser } from "./authorized-call.js";
import type { Client } from "./client.js";
import { holds } from "./conditions.js";
import { Method } from "./core-host.js";
import { CancelledError, type ErrorCode, errorOf, NotFoundError, StoreError } from "./errors.js";
import { isDenial } from "./failure.js";
import { hexOf } from "./hex.js";
import { type Limits, limitsOf, sleep } from "./limits.js";
import { readWhole, type WireInfo } from "./messages.js";
import type { Operation } from "./operation.js";
import { throughOutage } from "./patience.js";
import { encode, type Field, Message } from "./protobuf.js";
import { PLACEHOLDER_HASH, type PutHead } from "./put-head.js";
import { DRY_RUN, run } from "./run.js";

/** The fields of a PutRequest that a BeginRequest has too: bucket, key, condition, content type, metadata and headers. */
const BEGIN_FIELDS = [1, 2, 4, 5, 6, 13];
const BEGIN_SIZE_FIELD = 12;
/** With these a node says that the put itself would fail. */
const REFUSALS: readonly ErrorCode[] = ["too-large", "quota-exceeded", "forbidden", "condition-failed", "invalid"];
/** Bounds a request that outlives its call, and with it `store.close()`. */
const CLEAN_UP_MS = 5_000;
/** A cancelled chunk can still arrive from network buffers. The queue keeps about a second of traffic in flight. */
const STRAGGLER_MS = 2_000;

/** By user and upload id: the give-up that may still repeat its Abort. */
const givenUp = new Map<string, symbol>();

/** Nodes keep each user's ids apart. */
export class ServerUpload {
  readonly #client: Client;
  readonly #bucket: string;
  readonly #key: string;
  readonly #id: Uint8Array;

  constructor(client: Client, bucket: string, key: string, id: Uint8Array) {
    this.#client = client;
    this.#bucket = bucket;
    this.#key = key;
    this.#id = id;
  }

  /** Rejects if the nodes would refuse the put now. `size` is 0 if unknown. False: they gave no verdict. */
  async checkPut(head: PutHead, size: number, limits: Limits): Promise<boolean> {
    const put = new Message(this.#client.handle.use((core) => head.encode(core, DRY_RUN, PLACEHOLDER_HASH, 0)));
    const fields = BEGIN_FIELDS.flatMap((field) => put.repeated(field).map((value): Field => [field, value]));
    const request = encode([...fields, [BEGIN_SIZE_FIELD, size]]);
    try {
      return await this.#run("Chunks/Begin", () => request, () => true, limits);
    } catch (error) {
      // An error with a cause is a proxy's, which may forward the other calls.
      const isFinal = !(error instanceof StoreError) || error instanceof CancelledError || error.code === "unauthenticated"
        || (REFUSALS.includes(error.code) && error.cause === undefined);
      if (isFinal) {
        throw error;
      }
      return false;
    }
  }

  /** Rejects if the condition is false now. The one at the end decides. */
  async checkCondition(condition: string, limits: Limits): Promise<void> {
    if (condition === "") {
      return;
    }
    const head = (each: Limits): Promise<string> => this.#run(
      "Objects/Head",
      (core) => core.headRequest(this.#bucket, this.#key),
      (message) => readWhole<{ info: WireInfo }>(this.#client.handle, Method.Head, message).info.version,
      each,
    );
    const currentVersion = await throughOutage(this.#client, limits, head).catch((error: unknown) => {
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

  /** The indices of the chunks that are there. A node may have to hash them first. */
  async chunks(limits: Limits): Promise<Set<number>> {
    const { handle } = this.#client;
    const ranges = await this.#about("List", (message) => handle.use((core) => core.uploadedChunks(handle.fill(core, message))), limits);
    const there = new Set<number>();
    for (let at = 0; at + 1 < ranges.length; at += 2) {
      const [first = 0, count = 0] = ranges.subarray(at, at + 2);
      for (let index = first; index < first + count; index += 1) {
        there.add(index);
      }
    }
    return there;
  }

  /** Frees its space, unless it has become an object. */
  abort(limits: Limits): Promise<void> {
    return this.#about("Abort", () => undefined, limits);
  }

  /** A put takes this id up again. */
  async onResumed(limits: Limits): Promise<void> {
    givenUp.delete(this.#nameFor(await callingUser(limits)));
  }

  /**
   * Aborts it after its put has ended, also if the store was closed or the user has changed. `hasStragglers`: chunks were
   * in flight, and a late one would start the upload again, so the Abort is repeated in the background.
   */
  async giveUp({ timeoutMs, caller }: Limits, hasStragglers: boolean): Promise<void> {
    const [name, mine] = [this.#nameFor(caller?.user), Symbol()];
    const abortDetached = (): Promise<void> => this.abort(limitsOf(CLEAN_UP_MS, { caller: caller?.detached() }));
    givenUp.set(name, mine);
    const aborted = this.abort(limitsOf(timeoutMs, { caller })).catch((error: unknown) =>
      (error instanceof StoreError && error.retryable ? Promise.reject(error) : abortDetached()));
    void this.#client.delayClose(aborted.then(async () => {
      if (hasStragglers) {
        await sleep(STRAGGLER_MS, undefined);
        await (givenUp.get(name) === mine ? abortDetached() : undefined);
      }
    }).finally(() => givenUp.get(name) === mine && givenUp.delete(name)));
    return aborted;
  }

  #nameFor(user: string | undefined): string {
    return `${user} ${hexOf(this.#id)}`;
  }

  #about<T>(method: "List" | "Abort", read: Operation<T>["read"], limits: Limits): Promise<T> {
    return this.#run(`Chunks/${method}`, (core) => core.uploadRequest(this.#bucket, this.#key, this.#id), read, limits);
  }

  #run<T>(method: string, request: Operation<T>["encode"], read: Operation<T>["read"], limits: Limits): Promise<T> {
    return run(this.#client, { path: `holdfast.v1.${method}`, bucket: this.#bucket, key: this.#key, encode: request, read }, limits);
  }
}
