/**
 * One operation from its beginning to its one result. The core decides what is sent where and when, and which answer
 * counts; this performs it.
 */

import { onAnyAbort } from "./abort.js";
import { type Reply, requestIdOfRejection } from "./channel.js";
import type { Client } from "./client.js";
import { OFFLINE } from "./connection.js";
import { type Core, parse } from "./core-host.js";
import { errorOf, type Fault, StoreError } from "./errors.js";
import { asOutage, isDenial } from "./failure.js";
import type { Ticket } from "./flow-queue.js";
import { NotAReplyError } from "./grpc-web.js";
import { type Limits, now, signalsOf, throwIfEnded } from "./limits.js";
import { PLACEHOLDER_OP } from "./mutation.js";
import type { Envelope, Operation } from "./operation.js";
import { Refusal } from "./refusal.js";
import { NoReplyError } from "./transport.js";

/** What the core says must be done. In the order given. */
type Effect =
  | { readonly do: "send"; readonly attempt: number; readonly url: string; readonly retry: boolean; readonly timeoutMs: number }
  | { readonly do: "cancel"; readonly attempt: number }
  | { readonly do: "wake"; readonly at: number }
  | { readonly do: "fresh"; readonly floor: string }
  | { readonly do: "answer"; readonly attempt: number }
  | { readonly do: "failed"; readonly error: Fault };

/** No node works longer on one request, in ms: the next one goes on with what it has begun. */
const REQUEST_MAX_MS = 60_000;

/** An attempt, and how it ended. */
interface Attempt<T> {
  readonly number: number;
  readonly envelope: Envelope;
  /** Undefined once the request has ended. */
  controller: AbortController | undefined;
  result?: { readonly value: T } | { readonly error: StoreError };
  /** Payload that it moved, if a node answered. */
  movedBytes?: number;
}

/** An admitted operation. Its errors name no key: `attributed` adds that. */
export class Call<T> {
  /** A node has refused the token, or its absence. */
  wasUnauthenticated = false;
  readonly #client: Client;
  readonly #operation: Operation<T>;
  readonly #limits: Limits;
  readonly #ticket: Ticket;
  readonly #token: string | undefined;
  readonly #generation: number;
  /** By their numbers. One that was held back leaves a gap. */
  readonly #attempts: (Attempt<T> | undefined)[] = [];
  /** Attempts that were not held back. */
  #sent = 0;
  #wasHeld = false;
  #hasMoved = false;
  #number = -1;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** Why the last attempt without a node's answer failed. */
  #problem: unknown;
  /** Of the last response that had one. */
  #requestId: string | undefined;
  /** When a node or a proxy last answered or refused. */
  #answeredAt = -Infinity;
  #ended = false;
  #unlisten: () => void = () => undefined;
  #resolve: (value: T) => void = () => undefined;
  #reject: (reason: unknown) => void = () => undefined;

  constructor(client: Client, operation: Operation<T>, limits: Limits, ticket: Ticket, token: string | undefined) {
    this.#client = client;
    this.#operation = operation;
    this.#limits = limits;
    this.#ticket = ticket;
    this.#token = token;
    this.#generation = client.handle.generation;
  }

  /** Releases the ticket if a node answers; otherwise the caller must. */
  run(): Promise<T> {
    return new Promise((resolve, reject) => {
      const { deadline, stallMs } = this.#limits;
      throwIfEnded(this.#limits);
      this.#resolve = resolve;
      this.#reject = reject;
      this.#unlisten = onAnyAbort(signalsOf(this.#limits), (reason) => this.#fail(reason));
      this.#client.discovery.refreshSoon();
      this.#guard(() => {
        const { bucket, key, chunk, mutation, uploadBytes = 0, workMs = 0 } = this.#operation;
        // Another node is asked once this one cannot be at work any more, however much there is to do.
        const requestMs = Math.min(workMs, REQUEST_MAX_MS);
        const begun = parse<{ call: number; effects: Effect[] }>(this.#client.handle.use((core) => core.begin(
          bucket, key, chunk, mutation !== undefined, uploadBytes, requestMs, mutation?.doubtful === true,
          stallMs > 0 ? 0 : deadline, now(), Math.random() * 2 ** 53, this.#ticket.id, stallMs,
        )));
        this.#number = begun.call;
        this.#perform(begun.effects);
      });
    });
  }

  /** An exception ends the call. A mutation that was sent stays doubtful. */
  #guard(action: () => void): void {
    try {
      action();
    } catch (cause) {
      this.#fail(cause instanceof StoreError ? cause : errorOf({ code: "internal", message: "the client failed" }, { cause }));
    }
  }

  /** Tells the core of an event, and performs what it says. */
  #event(tell: (core: Core) => string): void {
    if (this.#ended) {
      return;
    }
    this.#guard(() => {
      if (this.#client.handle.generation !== this.#generation) {
        throw errorOf({ code: "internal", message: "the wasm core was restarted during this call" });
      }
      this.#perform(parse<Effect[]>(this.#client.handle.use(tell)));
      this.#client.queue.poll();
    });
  }

  #perform(effects: readonly Effect[]): void {
    for (const effect of effects) {
      switch (effect.do) {
        case "send":
          this.#send(effect);
          break;
        case "cancel":
          this.#attempts[effect.attempt]?.controller?.abort();
          break;
        case "wake":
          clearTimeout(this.#timer);
          this.#timer = setTimeout(() => this.#onTime(), Math.max(0, effect.at - now()));
          break;
        case "fresh":
          this.#client.handle.use((core) => this.#operation.mutation?.renew(core, effect.floor));
          break;
        case "answer":
          this.#answer(effect.attempt);
          break;
        case "failed":
          this.#conclude(this.#failure(effect.error));
          break;
      }
    }
  }

  #onTime(): void {
    this.#event((core) => core.onTime(this.#number, now()));
    // On a busy link the core asks for a probe instead of a hedge.
    this.#client.discovery.refreshSoon();
  }

  #send({ attempt: number, url, retry, timeoutMs }: Extract<Effect, { do: "send" }>): void {
    const { path, mutation, encode, room, uploadBytes = 0 } = this.#operation;
    if (this.#client.monitor.holds()) {
      // The core keeps the call's clock and its doubt, and tries again after a pause.
      this.#wasHeld = true;
      queueMicrotask(() => this.#event((core) => core.onAnswer(this.#number, number, "not-sent", now())));
      return;
    }
    if (this.#sent++ === 0 && this.#wasHeld) {
      this.#client.handle.use((core) => mutation?.onAdmitted(core));
    }
    const envelope = { op: mutation?.op ?? PLACEHOLDER_OP, retry, url, attempt: mutation?.nextAttempt ?? number + 1 };
    const parts = [this.#client.handle.use((core) => encode(core, envelope))].flat();
    mutation?.onSend();
    const controller = new AbortController();
    const attempt: Attempt<T> = { number, envelope, controller };
    this.#attempts[number] = attempt;
    const onPiece = this.#operation.onDownload?.(url);
    const onReply = (piece?: Uint8Array): void => {
      this.#onMoved(number);
      if (piece !== undefined && !this.#ended) {
        onPiece?.(piece);
      }
    };
    const onUpload = (bytes: number): void => {
      if (!this.#ended) {
        this.#onMoved(number);
        this.#operation.onUpload?.(Math.min(bytes, uploadBytes));
      }
    };
    const request = { url, path, parts, timeoutMs, signal: controller.signal, onReply, room, ...(uploadBytes > 0 && { onUpload }) };
    void this.#client.channel.send(request, this.#token)
      .then((reply) => this.#onReply(attempt, reply), (error: unknown) => this.#onNoReply(attempt, error))
      .then((answer) => {
        attempt.controller = undefined;
        this.#event((core) => core.onAnswer(this.#number, number, answer, now()));
      });
  }

  /** Some bytes of a request or of its answer have moved. */
  #onMoved(attempt: number): void {
    this.#hasMoved = true;
    if (!this.#ended && this.#client.handle.generation === this.#generation) {
      this.#client.handle.use((core) => core.onProgress(this.#number, attempt, now()));
    }
  }

  /** Returns what to tell the core. */
  #onNoReply(attempt: Attempt<T>, error: unknown): string {
    this.#problem = error;
    this.#requestId = requestIdOfRejection(error) ?? this.#requestId;
    if (error instanceof Refusal) {
      this.#answeredAt = now();
      attempt.result = { error: error.toError(attempt.envelope.url, this.#sent) };
      this.#operation.onNoEffect?.();
      return error.code === "overloaded" ? "overloaded" : "foreign";
    }
    if (error instanceof NoReplyError && !error.sent) {
      this.#operation.onNoEffect?.();
      return "not-sent";
    }
    return "lost";
  }

  /** Keeps the attempt's result, and returns what to tell the core. */
  async #onReply(attempt: Attempt<T>, reply: Reply): Promise<string> {
    if (this.#ended) {
      return "lost";
    }
    const { read, unchanged, inconclusive, uploadBytes = 0, downloadBytes } = this.#operation;
    this.#answeredAt = now();
    this.#requestId = ("fault" in reply ? reply.fault : reply).requestId ?? this.#requestId;
    attempt.movedBytes = downloadBytes !== undefined && "message" in reply ? reply.message.byteLength : uploadBytes;
    if ("fault" in reply) {
      const { fault } = reply;
      this.wasUnauthenticated ||= fault.code === "unauthenticated";
      if (isDenial(fault.code)) {
        this.#operation.onNoEffect?.();
      }
      attempt.result = { error: errorOf(fault, { endpoint: attempt.envelope.url, attempts: this.#sent }) };
      return fault.floor === undefined ? fault.code : `${fault.code}:${fault.floor}`;
    }
    try {
      const value = await read(reply.message, attempt.envelope, reply.requestId);
      attempt.result = { value };
      if (inconclusive?.(value) === true) {
        return "outcome-unknown";
      }
      return unchanged?.(value) === true ? "unchanged" : "ok";
    } catch (error) {
      this.#problem = error;
      return error instanceof StoreError && error.code === "integrity" ? "damaged" : "lost";
    }
  }

  #answer(attempt: number): void {
    const { result, movedBytes } = this.#attempts[attempt] ?? {};
    if (result === undefined) {
      throw new Error("the core chose an attempt that was not answered");
    }
    if ("error" in result) {
      this.#conclude(result.error);
    } else {
      this.#end(() => this.#resolve(result.value));
    }
    this.#ticket.release(movedBytes);
  }

  /** The error for an end without an answer. Where nothing that came was an answer, the network is to blame. */
  #failure(fault: Fault): StoreError {
    const cause = this.#problem;
    const { monitor } = this.#client;
    const offline = monitor.isOffline || (this.#wasHeld && this.#sent === 0);
    const network = offline || cause instanceof NotAReplyError || cause instanceof NoReplyError;
    const refused = cause instanceof Refusal;
    const code = network && (fault.code === "unavailable" || fault.code === "timeout") ? "network" : fault.code;
    const message = network || refused ? `${fault.message} (${offline ? OFFLINE : (cause as Error).message})` : fault.message;
    const wasSilent = this.#sent > 0 && !this.#hasMoved && this.#answeredAt < 0;
    const hint = network ? monitor.hint : wasSilent ? monitor.silenceHint : undefined;
    return errorOf({ code, message, requestId: this.#requestId }, {
      attempts: this.#sent, cause, hint, status: refused ? cause.status : undefined,
    });
  }

  /** Fails with the core's verdict, which alone can lift the doubt about a mutation. */
  #conclude(error: StoreError): void {
    const { mutation } = this.#operation;
    if (mutation !== undefined) {
      mutation.doubtful = error.code === "outcome-unknown";
    }
    const wasSilent = now() - this.#answeredAt > this.#limits.stallMs / 2;
    this.#fail(error.retryable && wasSilent ? asOutage(error) : error);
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
    this.#unlisten();
    settle();
    for (const attempt of this.#attempts) {
      attempt?.controller?.abort();
    }
    if (this.#number >= 0 && this.#client.handle.generation === this.#generation) {
      this.#client.handle.use((core) => core.end(this.#number));
    }
  }
}
