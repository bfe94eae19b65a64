/** Describes one RPC: what to send, and how to read the answer. */

import type { Core } from "./core-host.js";
import type { Load } from "./flow-queue.js";
import type { Mutation } from "./mutation.js";

/** What differs between the requests of one operation. */
export interface Envelope {
  /** The op id of a mutation. */
  readonly op: Uint8Array;
  /** An earlier request may still take effect. */
  readonly retry: boolean;
  /** The node that receives the request. */
  readonly url: string;
  /** Counts from 1. */
  readonly attempt: number;
}

/** An RPC with a result of type `T`. */
export interface Operation<T> {
  /** Such as `holdfast.v1.Objects/Put`. */
  readonly path: string;
  readonly bucket: string;
  /** Chooses the node. Empty where any node will do. */
  readonly key: string;
  /** The old key of a copy or rename, for error messages. */
  readonly source?: string;
  /** The chunk of a large object that it writes or reads, which decides the replica to ask first. */
  readonly chunk?: number;
  /** Undefined for a read. */
  readonly mutation?: Mutation | undefined;
  /** Time that nodes may need beyond an ordinary request's, in ms. */
  readonly workMs?: number;
  /** Payload that each attempt uploads. */
  readonly uploadBytes?: number;
  /** Set for downloads: the expected size of the answer, or 0. */
  readonly downloadBytes?: number;
  /** Loads the body once the request has left the queue. */
  prepare?(): Promise<void>;
  /** The request message, whole or in parts. */
  encode(core: Core, envelope: Envelope): Uint8Array | Uint8Array[];
  /** The same message, for a read that may precede the core: see first-reads.ts. `read` must then work without the core. */
  readonly firstRequest?: (() => Uint8Array) | undefined;
  /** Provides memory for an answer that is known to fit. */
  readonly room?: (() => Uint8Array<ArrayBuffer>) | undefined;
  /** Reads the answer to the request that was encoded with `envelope`; may throw a StoreError. */
  read(message: Uint8Array<ArrayBuffer>, envelope: Envelope, requestId: string | undefined): T | Promise<T>;
  /** Whether the answer says that nothing was changed. */
  unchanged?(value: T): boolean;
  /** Whether the answer leaves open what happened, so that the request is repeated. */
  inconclusive?(value: T): boolean;
  /** Called for each attempt that was denied, or that certainly reached no node. */
  onNoEffect?(): void;
  /** Payload bytes that an attempt has sent so far. */
  readonly onUpload?: ((bytes: number) => void) | undefined;
  /** Called for each attempt. Returns the function that sees the pieces of its reply, unverified, as they arrive. */
  readonly onDownload?: ((url: string) => (piece: Uint8Array) => void) | undefined;
}

/** For a read whose request and reply need no core. */
export function plainRead(request: Uint8Array): Pick<Operation<unknown>, "encode" | "firstRequest"> {
  return { encode: () => request, firstRequest: () => request };
}

/** The load that each of its requests puts on the link. */
export function loadOf<T>({ downloadBytes, uploadBytes = 0 }: Operation<T>): Load {
  return { download: downloadBytes !== undefined, bytes: downloadBytes ?? uploadBytes };
}
