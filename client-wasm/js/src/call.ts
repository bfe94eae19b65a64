/**
 * One operation from its beginning to its one result. The core decides what is sent where and when, and which answer
 * counts; this performs it.
 */

import { type Client, type Limits, now, UNREACHABLE_HINT } from "./client.js";
import { type Core, parse } from "./core-host.js";
import { errorOf, type ErrorCode, type Fault, StoreError } from "./errors.js";
import { type GrpcReply, NotAReplyError } from "./grpc-web.js";
import { NoReplyError } from "./transport.js";
import { text } from "./words.js";

/** What the core says must be done. In the order given. */
type Effect =
  | { readonly do: "send"; readonly attempt: number; readonly url: string; readonly retry: boolean; readonly timeoutMs: number }
  | { readonly do: "cancel"; readonly attempt: number }
  | { readonly do: "wake"; readonly at: number }
  | { readonly do: "fresh"; readonly floor: string }
  | { readonly do: "answer"; readonly attempt: number }
  | { readonly do: "failed"; readonly error: Fault };

/** What an operation is. */
export interface Operation<T> {
  /** Such as `holdfast.v1.Objects/Put`. */
  readonly path: string;
  readonly bucket: string;
  /** Empty where any node is as good as any other. */
  readonly key: string;
  /** The chunk of a large object that it writes or reads: that decides which replica is asked first. */
  readonly chunk?: number;
  /** The first op id of a mutation; undefined for a read. */
  readonly op?: Uint8Array | undefined;
  /** An earlier message carried the op id already and may have taken effect. */
  readonly doubtful?: boolean;
  /** How long nodes may need for it beside what any request takes, in ms. */
  readonly workMs?: number;
  /** What each attempt uploads, behind what `encode` makes. */
  readonly body?: Uint8Array<ArrayBuffer>;
  /** The request to the node at `url`, but for the body's bytes. `attempt` counts from 1. */
  encode(core: Core, op: Uint8Array, retry: boolean, url: string, attempt: number): Uint8Array;
  /** Gives memory for the answer of an attempt, where that is known to fit. */
  readonly room?: (() => Uint8Array<ArrayBuffer>) | undefined;
  /** Reads the answer; may throw a StoreError. */
  read(message: Uint8Array<ArrayBuffer>, url: string): T | Promise<T>;
  /** Whether the answer says that nothing was changed. */
  unchanged?(value: T): boolean;
  readonly onProgress?: ((progress: { loaded: number; total: number }) => void) | undefined;
}

/** No node works longer on one request, in ms: the next one goes on with what it has begun. */
const REQUEST_MAX_MS = 60_000;

/** gRPC statuses that come from servers which never looked inside the request, so that this attempt did nothing. */
const REFUSED_UNSEEN: Readonly<Record<number, ErrorCode>> = { 7: "invalid", 11: "too-large", 12: "invalid", 16: "invalid" };

/** Carries an operation out. */
export async function run<T>(client: Client, asked: Operation<T>, limits: Limits): Promise<T> {
  const { deadline, signal } = limits;
  let operation = asked;
  signal?.throwIfAborted();
  text(operation.key, "the key");
  await client.load(limits);
  const { op } = operation;
  if (op !== undefined && !client.handle.use((core) => core.knowsTopology())) {
    // A request that breaks a rule is refused before any node is waited for.
    client.handle.use((core) => operation.encode(core, op, false, "", 1));
    await client.ready(limits);
    if (operation.doubtful !== true) {
      // Only now the nodes' time is known, and this page's clock may be far off.
      operation = { ...operation, op: client.handle.use((core) => freshOpId(core)) };
    }
  }
  signal?.throwIfAborted();
  client.refreshSoon();
  return new Call(client, operation, signal).run(deadline);
}

/** An attempt, and how it ended. */
interface Attempt<T> {
  readonly controller: AbortController;
  result: { readonly value: T } | { readonly error: StoreError } | undefined;
}

class Call<T> {
  readonly #client: Client;
  readonly #operation: Operation<T>;
  readonly #signal: AbortSignal | undefined;
  readonly #generation: number;
  readonly #attempts: Attempt<T>[] = [];
  #number = -1;
  #op: Uint8Array;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #problem: unknown;
  #ended = false;
  #resolve: (value: T) => void = () => undefined;
  #reject: (reason: unknown) => void = () => undefined;

  constructor(client: Client, operation: Operation<T>, signal: AbortSignal | undefined) {
    this.#client = client;
    this.#operation = operation;
    this.#signal = signal;
    this.#generation = client.handle.generation;
    this.#op = operation.op ?? new Uint8Array();
  }

  run(deadline: number): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
      this.#signal?.addEventListener("abort", this.#onAbort);
      this.#guard(() => {
        const { bucket, key, chunk, op, body, workMs = 0, doubtful = false } = this.#operation;
        // Another node is asked once this one cannot be at work any more, however much there is to do.
        const requestMs = Math.min(workMs, REQUEST_MAX_MS);
        const begun = parse<{ call: number; effects: Effect[] }>(this.#client.handle.use((core) =>
          core.begin(
            bucket, key, chunk, op !== undefined, body?.byteLength ?? 0, requestMs, doubtful, deadline, now(),
            Math.random() * 2 ** 53,
          )));
        this.#number = begun.call;
        this.#perform(begun.effects);
      });
    });
  }

  readonly #onAbort = (): void => this.#end(() => this.#reject(this.#signal?.reason));

  /** Runs what may throw: the call then ends, and a mutation that was sent may have happened. */
  #guard(action: () => void): void {
    try {
      action();
    } catch (error) {
      const sent = this.#operation.op !== undefined && this.#attempts.length > 0;
      const unknown: Fault = { code: "outcome-unknown", message: "the client failed after it had sent the request" };
      this.#fail(sent ? errorOf(unknown, { ...this.#context(undefined), cause: error }) : error);
    }
  }

  /** Tells the core of an event, and performs what it says. */
  #event(tell: (core: Core) => string): void {
    if (this.#ended) {
      return;
    }
    this.#guard(() => {
      if (this.#client.handle.generation !== this.#generation) {
        throw errorOf({ code: "internal", message: "the wasm core was started again under this call" });
      }
      this.#perform(parse<Effect[]>(this.#client.handle.use(tell)));
    });
  }

  #perform(effects: readonly Effect[]): void {
    for (const effect of effects) {
      switch (effect.do) {
        case "send":
          this.#send(effect.attempt, effect.url, effect.retry, effect.timeoutMs);
          break;
        case "cancel":
          this.#attempts[effect.attempt]?.controller.abort();
          break;
        case "wake":
          clearTimeout(this.#timer);
          this.#timer = setTimeout(() => this.#event((core) => core.onTime(this.#number, now())), Math.max(0, effect.at - now()));
          break;
        case "fresh":
          this.#op = this.#client.handle.use((core) => freshOpId(core, effect.floor));
          break;
        case "answer":
          this.#answer(effect.attempt);
          break;
        case "failed":
          this.#fail(this.#failure(effect.error));
          break;
      }
    }
  }

  #send(attempt: number, url: string, retry: boolean, timeoutMs: number): void {
    const { path, body, encode, room } = this.#operation;
    const head = this.#client.handle.use((core) => encode(core, this.#op, retry, url, attempt + 1));
    const controller = new AbortController();
    this.#attempts[attempt] = { controller, result: undefined };
    const parts = body === undefined ? [new Uint8Array(head)] : [new Uint8Array(head), body];
    const onUpload = body && ((bytes: number): void => this.#onUpload(attempt, bytes));
    const onReply = (): void => this.#onMoved(attempt);
    this.#client.send({ url, path, parts, timeoutMs, signal: controller.signal, onReply, room, ...(onUpload && { onUpload }) }).then(
      (reply) => this.#onReply(attempt, url, reply),
      (error: unknown) => this.#onNoReply(attempt, error),
    );
  }

  /** Some bytes of a request or of its answer have moved. */
  #onMoved(attempt: number): void {
    if (!this.#ended && this.#client.handle.generation === this.#generation) {
      this.#client.handle.use((core) => core.onProgress(this.#number, attempt, now()));
    }
  }

  #onUpload(attempt: number, bytes: number): void {
    if (this.#ended) {
      return;
    }
    this.#onMoved(attempt);
    const total = this.#operation.body?.byteLength ?? 0;
    // What frames the body counts as sent first.
    this.#operation.onProgress?.({ loaded: Math.min(bytes, total), total });
  }

  #onNoReply(attempt: number, error: unknown): void {
    this.#problem = error;
    const notSent = error instanceof NoReplyError && !error.sent;
    this.#event((core) => core.onAnswer(this.#number, attempt, notSent ? "not-sent" : "lost", now()));
  }

  async #onReply(attempt: number, url: string, reply: GrpcReply): Promise<void> {
    if (this.#ended) {
      return;
    }
    const answer = await this.#readReply(attempt, url, reply);
    this.#event((core) => core.onAnswer(this.#number, attempt, answer, now()));
  }

  /** Keeps the attempt's result; what to tell the core. */
  async #readReply(attempt: number, url: string, reply: GrpcReply): Promise<string> {
    const keep = (result: Attempt<T>["result"]): void => {
      const sent = this.#attempts[attempt];
      if (sent !== undefined) {
        sent.result = result;
      }
    };
    if (reply.status !== 0 || reply.body === undefined) {
      const json = this.#client.handle.use((core) => core.statusError(reply.details));
      const refused = REFUSED_UNSEEN[reply.status];
      if (json !== "") {
        const fault = parse<Fault>(json);
        keep({ error: errorOf(fault, this.#context(url)) });
        return fault.floor === undefined ? fault.code : `${fault.code}:${fault.floor}`;
      }
      if (refused !== undefined) {
        keep({ error: errorOf({ code: refused, message: reply.message }, this.#context(url)) });
        return "foreign";
      }
      this.#problem = new NotAReplyError(`gRPC status ${reply.status} without a word of Holdfast's: ${reply.message}`);
      return "lost";
    }
    try {
      const value = await this.#operation.read(reply.body, url);
      keep({ value });
      return this.#operation.unchanged?.(value) === true ? "unchanged" : "ok";
    } catch (error) {
      this.#problem = error;
      return error instanceof StoreError && error.code === "integrity" ? "damaged" : "lost";
    }
  }

  #answer(attempt: number): void {
    const result = this.#attempts[attempt]?.result;
    if (result === undefined) {
      throw new Error("the core chose an attempt that was not answered");
    }
    if ("error" in result) {
      this.#fail(result.error);
    } else {
      this.#end(() => this.#resolve(result.value));
    }
  }

  /** The core's word for an end without an answer. Where nothing that came was an answer, the network is to blame. */
  #failure(fault: Fault): StoreError {
    const network = this.#problem instanceof NotAReplyError || this.#problem instanceof NoReplyError;
    const blamed = network && (fault.code === "unavailable" || fault.code === "timeout");
    const message = `${fault.message} (${String(this.#problem instanceof Error ? this.#problem.message : this.#problem)})`;
    const context = { ...this.#context(undefined), cause: this.#problem, hint: network ? UNREACHABLE_HINT : undefined };
    return errorOf(blamed ? { code: "network", message } : fault, context);
  }

  #context(endpoint: string | undefined): { key: string; endpoint: string | undefined; attempts: number; operation?: string } {
    const operation = this.#operation.op === undefined ? {} : { operation: hexOf(this.#op) };
    return { key: this.#operation.key, endpoint, attempts: this.#attempts.length, ...operation };
  }

  #fail(error: unknown): void {
    this.#end(() => this.#reject(error));
  }

  #end(settle: () => void): void {
    if (this.#ended) {
      return;
    }
    this.#ended = true;
    clearTimeout(this.#timer);
    this.#signal?.removeEventListener("abort", this.#onAbort);
    settle();
    for (const attempt of this.#attempts) {
      attempt.controller.abort();
    }
    if (this.#number >= 0 && this.#client.handle.generation === this.#generation) {
      this.#client.handle.use((core) => core.end(this.#number));
    }
  }
}

/** A new op id, above `floor` (in hex, or empty). */
export function freshOpId(core: Core, floor = ""): Uint8Array {
  return core.opId(Date.now(), crypto.getRandomValues(new Uint8Array(10)), bytesOf(floor));
}

/** Lower-case hex. */
export function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** What hex digits say. */
export function bytesOf(hex: string): Uint8Array {
  return Uint8Array.from(hex.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}
