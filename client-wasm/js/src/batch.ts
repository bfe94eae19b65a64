/**
 * One PutMany or GetMany request on behalf of several calls. Each call keeps its own signal, deadline, op id and result.
 * A call that the batch cannot settle continues alone.
 */

import { onAbort, unless } from "./abort.js";
import { authorizedCall } from "./authorized-call.js";
import type { Client } from "./client.js";
import type { Core } from "./core-host.js";
import { errorOf, type Fault, StoreError } from "./errors.js";
import { attributed } from "./failure.js";
import type { Ticket } from "./flow-queue.js";
import { NotAReplyError } from "./grpc-web.js";
import { type Limits, now } from "./limits.js";
import { Mutation } from "./mutation.js";
import type { Envelope, Operation } from "./operation.js";
import { run } from "./run.js";

/** A call that can join a batch. */
export interface BatchItem<T> {
  /** The call as a request of its own. */
  readonly operation: Operation<T>;
  /** Upper bound of its encoded size. */
  readonly bytes: number;
  /** The call as an element of a batch. */
  encode(core: Core, envelope: Envelope): Uint8Array[];
}

/** A node's answer for one item. */
export type ItemResult<T> = { readonly value: T } | { readonly error: Fault };

/** A batch RPC and its size limits. */
export interface BatchKind<T> {
  readonly path: string;
  readonly download: boolean;
  readonly itemsMax: number;
  readonly bytesMax: number;
  /** Fields that follow the items. */
  readonly trailer?: (core: Core) => Uint8Array;
  /** Results in the order of the items. */
  read(message: Uint8Array<ArrayBuffer>, url: string): ItemResult<T>[];
}

interface Member<T> extends BatchItem<T> {
  readonly limits: Limits;
  /** A request from before this batch may have taken effect. */
  readonly wasDoubtful: boolean;
  readonly resolve: (value: T | Promise<T>) => void;
  readonly reject: (reason: unknown) => void;
  unlisten?: () => void;
}

interface Answer<T> {
  readonly envelope: Envelope;
  readonly results: readonly ItemResult<T>[];
  readonly requestId: string | undefined;
}

/** Filled with {@link add}, then run once. */
export class Batch<T> {
  /** The earliest deadline of its calls. */
  deadline = Infinity;
  readonly #client: Client;
  readonly #kind: BatchKind<T>;
  /** Calls that still depend on this batch. */
  readonly #members = new Set<Member<T>>();
  /** The calls in each attempt: a retry leaves out those aborted since. */
  readonly #attempts = new Map<Envelope, readonly Member<T>[]>();
  /** Tracks whether the batch as a whole may have taken effect. Its op id is never sent. */
  readonly #mutation: Mutation | undefined;
  /** Ends the running batch when its last call is aborted. */
  #stop: AbortController | undefined;
  #bytes = 0;
  #attemptsWithoutEffect = 0;

  constructor(client: Client, kind: BatchKind<T>) {
    this.#client = client;
    this.#kind = kind;
    this.#mutation = kind.download ? undefined : new Mutation();
  }

  /** Whether the item stays within the size limits. */
  fits(item: BatchItem<T>): boolean {
    return this.#members.size < this.#kind.itemsMax && this.#bytes + item.bytes <= this.#kind.bytesMax;
  }

  /** Adds a call, and returns its result. */
  add(item: BatchItem<T>, limits: Limits): Promise<T> {
    this.#bytes += item.bytes;
    this.deadline = Math.min(this.deadline, limits.deadline);
    return new Promise((resolve, reject) => {
      const member: Member<T> = { ...item, limits, wasDoubtful: item.operation.mutation?.doubtful === true, resolve, reject };
      this.#members.add(member);
      member.unlisten = onAbort(limits.signal, () => {
        this.#remove(member);
        reject(limits.signal?.reason);
        if (this.#members.size === 0) {
          this.#stop?.abort();
        }
      });
    });
  }

  /** Queues and sends the batch, and settles its calls. Calls `onDequeued` once. Never rejects. */
  async run(onDequeued: () => void): Promise<void> {
    const [first] = this.#members;
    if (first === undefined) {
      return onDequeued();
    }
    const isLone = this.#members.size === 1;
    this.#stop = isLone ? undefined : new AbortController();
    const limits = { ...first.limits, deadline: this.deadline, signal: this.#stop?.signal ?? first.limits.signal };
    const { download } = this.#kind;
    let ticket: Ticket | undefined;
    try {
      ticket = await this.#client.queue.enter({ download, bytes: download ? 0 : this.#bytes }, limits).finally(onDequeued);
      for (const member of this.#members) {
        if (member.limits.gate?.isPaused === true) {
          this.#alone(member);
        } else if (isLone) {
          return this.#alone(member, ticket);
        }
      }
      await this.#send(limits, ticket);
    } catch (error) {
      for (const member of this.#members) {
        this.#onFailure(member, error);
      }
    }
    ticket?.release();
  }

  async #send(limits: Limits, ticket: Ticket): Promise<void> {
    await unless(limits.signal, Promise.all(Array.from(this.#members, (member) =>
      member.operation.prepare?.().catch((error: unknown) => this.#fail(member, error)))));
    const [first] = this.#members;
    if (first === undefined) {
      return;
    }
    for (const { operation } of this.#members) {
      this.#client.handle.use((core) => operation.mutation?.onAdmitted(core));
    }
    const operation: Operation<Answer<T>> = {
      path: this.#kind.path,
      bucket: first.operation.bucket,
      key: first.operation.key,
      mutation: this.#mutation,
      ...(this.#kind.download ? { downloadBytes: 0 } : { uploadBytes: this.#bytes }),
      encode: (core, envelope) => this.#encode(core, envelope),
      read: (message, envelope, requestId) => this.#read(message, envelope, requestId),
      onNoEffect: () => {
        this.#attemptsWithoutEffect += 1;
      },
      // A restarted node answers so. One more batch is cheaper than a request for each item.
      inconclusive: ({ results }) => results.every((result) => "error" in result && result.error.code === "outcome-unknown"),
    };
    const sentAt = now();
    const answer = await authorizedCall(this.#client, operation, limits, ticket);
    for (const [index, result] of answer.results.entries()) {
      const member = this.#attempts.get(answer.envelope)?.[index];
      if (member !== undefined && this.#members.has(member)) {
        this.#onResult(member, result, answer, now() - sentAt);
      }
    }
  }

  #encode(core: Core, envelope: Envelope): Uint8Array[] {
    const members = [...this.#members];
    this.#attempts.set(envelope, members);
    const parts = members.flatMap(({ encode, wasDoubtful, operation: { mutation } }) => encode(
      core,
      mutation ? { url: envelope.url, op: mutation.op, retry: envelope.retry || wasDoubtful, attempt: mutation.onSend() } : envelope,
    ));
    return this.#kind.trailer ? [...parts, this.#kind.trailer(core)] : parts;
  }

  #read(message: Uint8Array<ArrayBuffer>, envelope: Envelope, requestId: string | undefined): Answer<T> {
    const results = this.#kind.read(message, envelope.url);
    if (results.length !== this.#attempts.get(envelope)?.length) {
      throw new NotAReplyError("the batch response has the wrong number of results");
    }
    return { envelope, results, requestId };
  }

  #onResult(member: Member<T>, result: ItemResult<T>, { envelope: { url, retry }, requestId }: Answer<T>, tookMs: number): void {
    if ("value" in result) {
      this.#remove(member);
      member.resolve(result.value);
      return;
    }
    const { mutation } = member.operation;
    const attempts = this.#attempts.size;
    const repeated = member.wasDoubtful || attempts - this.#attemptsWithoutEffect > 1;
    const verdict = this.#client.handle.use((core) => core.judgeItem(result.error.code, mutation !== undefined, repeated, retry, tookMs));
    if (mutation !== undefined) {
      mutation.doubtful = verdict === "doubtful";
    }
    // Alone, a call that was refused as anonymous asks for a token again.
    const mayRefresh = result.error.code === "unauthenticated" && this.#client.tokens !== undefined;
    if (verdict === "final" && !mayRefresh) {
      this.#fail(member, errorOf({ ...result.error, requestId }, { endpoint: url, attempts }));
    } else {
      this.#alone(member);
    }
  }

  /** The batch as a whole has failed. */
  #onFailure(member: Member<T>, error: unknown): void {
    const { operation: { mutation }, limits: { deadline, gate } } = member;
    if (mutation !== undefined) {
      mutation.doubtful = member.wasDoubtful || this.#mutation?.doubtful === true;
    }
    // A proxy's size limit or one damaged item need not affect this call, and neither does another call's deadline.
    const isOfBatch = error instanceof StoreError && (error.status === 413 || ["too-large", "integrity"].includes(error.code));
    const hasTimeLeft = deadline > this.deadline && deadline > now() && error instanceof StoreError && error.retryable;
    if (isOfBatch || hasTimeLeft || gate?.isPaused === true) {
      this.#alone(member);
    } else {
      this.#fail(member, error);
    }
  }

  #alone(member: Member<T>, ticket?: Ticket): void {
    this.#remove(member);
    member.resolve(run(this.#client, member.operation, member.limits, ticket));
  }

  #fail(member: Member<T>, error: unknown): void {
    this.#remove(member);
    member.reject(attributed(error, member.operation.key, member.operation.mutation));
  }

  #remove(member: Member<T>): void {
    this.#members.delete(member);
    member.unlisten?.();
  }
}
