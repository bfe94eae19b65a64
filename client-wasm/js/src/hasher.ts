/**
 * Hashes the chunks of large objects, in a worker where there is one. Nobody waits for it to start: until then, and where
 * it never does (a Content-Security-Policy, a bundler that left its script behind), the calling thread hashes.
 */

import { type CoreHandle, loadedModule } from "./core-host.js";
import { errorOf } from "./errors.js";
import { type HashJob, type HashResult, perform, type WorkerReply, type WorkerRequest, type WorkerStart } from "./hash-job.js";

/** A worker that had nothing to do for so long gives its thread and memory back, in ms. */
const IDLE_MS = 30_000;

/** One for all stores of a page. What waits here is bounded by the chunks that transfers have under way. */
export class Hasher {
  /** Undefined: there is no worker to be had. */
  #create: (() => Worker) | undefined;
  #worker: Worker | undefined;
  #isReady = false;
  #idle: ReturnType<typeof setTimeout> | undefined;
  #lastId = 0;
  readonly #waiting = new Map<number, { resolve(reply: WorkerReply): void; reject(error: Error): void }>();

  constructor(create?: () => Worker) {
    this.#create = create;
  }

  /**
   * Takes the whole buffer of `given` away, and answers with the same bytes. The core is loaded. Rejects as
   * {@link CoreHandle.use} throws, and with `unavailable` where the worker has failed, and the bytes are gone with it.
   */
  async run<Job extends HashJob>(
    handle: CoreHandle,
    job: Job,
    given: Uint8Array<ArrayBuffer>,
  ): Promise<{ result: HashResult<Job>; bytes: Uint8Array<ArrayBuffer> }> {
    const worker = this.#worker ?? this.#start(handle);
    const { result, bytes } = worker !== undefined && this.#isReady
      ? await this.#ask(worker, { id: (this.#lastId += 1), job, bytes: given })
      : { result: undefined, bytes: given };
    return { result: (result ?? perform(handle, job, bytes)) as HashResult<Job>, bytes };
  }

  #ask(worker: Worker, request: WorkerRequest): Promise<WorkerReply> {
    worker.postMessage(request, [request.bytes.buffer]);
    clearTimeout(this.#idle);
    return new Promise((resolve, reject) => this.#waiting.set(request.id, { resolve, reject }));
  }

  #start({ endpoints }: CoreHandle): Worker | undefined {
    try {
      this.#worker = this.#create?.();
      this.#worker?.addEventListener("message", ({ data }: MessageEvent<WorkerReply | null>) => this.#onMessage(data));
      this.#worker?.addEventListener("error", (event) => this.#onFailure(event));
      this.#worker?.addEventListener("messageerror", (event) => this.#onFailure(event));
      this.#worker?.postMessage({ module: loadedModule(), endpoints } satisfies WorkerStart);
    } catch {
      // A script from another origin, for one, cannot be a worker.
      this.#onFailure();
    }
    return this.#worker;
  }

  #onMessage(reply: WorkerReply | null): void {
    if (reply === null) {
      this.#isReady = true;
    } else {
      this.#waiting.get(reply.id)?.resolve(reply);
      this.#waiting.delete(reply.id);
    }
    if (this.#waiting.size === 0) {
      this.#idle = setTimeout(() => this.#end(), IDLE_MS);
    }
  }

  /** No other is tried: from now on the calling thread hashes. */
  #onFailure(event?: Event): void {
    event?.preventDefault();
    this.#create = undefined;
    this.#end();
    const error = errorOf({ code: "unavailable", message: "the hash worker failed: retry to hash without it" });
    this.#waiting.forEach(({ reject }) => reject(error));
    this.#waiting.clear();
  }

  #end(): void {
    clearTimeout(this.#idle);
    this.#worker?.terminate();
    this.#worker = undefined;
    this.#isReady = false;
  }
}
