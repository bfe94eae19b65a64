/** What applications pass in and get back. */

import type { StoreError } from "./errors.js";

/** Options of a {@link Store}. */
export interface StoreOptions {
  /** The bucket that the store's keys belong to. */
  readonly bucket: string;
  /** Addresses of any nodes of the cluster; the others are learnt from them. Default: where the page came from. */
  readonly endpoints?: string | readonly string[];
  /** How long a call may take unless it says otherwise, in ms. Default 30,000. */
  readonly timeout?: number;
  /** Instead of the platform's. Uploads then progress by whole chunks. The buffers of its answers are taken over. */
  readonly fetch?: typeof fetch;
}

/** Options of every call. */
export interface CallOptions {
  /** Aborts the call: it rejects with the signal's reason. A mutation may have happened all the same. */
  readonly signal?: AbortSignal;
  /**
   * How long the whole call may take, with all its retries, in ms, but for the wait for a stream's first MiB. Of more
   * than 1 MiB, each step of it: a chunk has two minutes at least, and is tried again for five while the line is down.
   */
  readonly timeout?: number;
}

/** What must hold for a mutation to take effect: at most one of the two. */
export interface ConditionOptions {
  /** The version that the object must have; `*`: any, so long as it is there. */
  readonly ifMatch?: string;
  /** `*`: there must be no object. */
  readonly ifNoneMatch?: "*";
}

/** An object, without its bytes. */
export interface ObjectInfo {
  readonly key: string;
  /** Changes with every write; what `ifMatch` compares; the ETag. */
  readonly version: string;
  /** Bytes. */
  readonly size: number;
  /** BLAKE3 of the bytes, 64 hex digits: what `b3sum` prints. */
  readonly hash: string;
  readonly contentType: string;
  /** The user's own names and values. */
  readonly metadata: Readonly<Record<string, string>>;
  readonly modified: Date;
}

/** An object's head, and where it is kept. */
export interface ObjectHead extends ObjectInfo {
  /** Ids of the nodes that hold it, first the one that orders its writes. */
  readonly replicas: readonly string[];
}

/** What can be put, up to 100 GiB. Files and Blobs are read as they are sent. */
export type PutBody =
  | Blob | ArrayBuffer | ArrayBufferView | string | ReadableStream<Uint8Array> | AsyncIterable<Uint8Array>;

/** A put under way: await it. What follows matters for bodies of more than 1 MiB. */
export interface Upload<T = ObjectInfo> extends Promise<T> {
  /** Sends nothing more until {@link resume}. */
  pause(): void;
  resume(): void;
  /** Ends it, and gives back what has come: it rejects with `reason`. */
  abort(reason?: unknown): void;
}

/** A file of more than 1 MiB whose put broke off in this browser. Put the same file under the same key, and it goes on. */
export interface UnfinishedUpload {
  readonly key: string;
  /** What tells the file from others. */
  readonly file: Pick<File, "name" | "size" | "lastModified" | "type">;
  /** Bytes that nodes had taken by `updated`. They keep them for a day, unless they are told otherwise. */
  readonly loaded: number;
  readonly updated: Date;
  /** Has the nodes give its bytes up, and forgets it. Changes no object, and nothing that a tab is sending by now. */
  discard(options?: CallOptions): Promise<void>;
}

/** How far a put is. */
export interface Progress {
  /** Bytes that have left. */
  readonly loaded: number;
  /** Bytes in all; of a stream, so far. */
  readonly total: number;
}

/** Options of a put. */
export interface PutOptions extends CallOptions, ConditionOptions {
  /** Default: a Blob's own type. */
  readonly contentType?: string;
  /** Names of a-z, 0-9, `-`, `_` and `.`; at most 2,048 bytes in all. */
  readonly metadata?: Readonly<Record<string, string>>;
  /**
   * Called as bytes leave (byte by byte in windows and workers, elsewhere by chunks), and once at the end. Of more than 1 MiB
   * also eight times a second while nodes are waited for. It goes back to 0 if what came before of a file was of no use.
   */
  readonly onProgress?: (progress: Progress) => void;
}

/** Options of a delete. */
export interface DeleteOptions extends CallOptions, ConditionOptions {}

/** Options of a copy; the condition is about the new key. */
export interface CopyOptions extends CallOptions, ConditionOptions {
  /** The version that the old key must have. */
  readonly fromVersion?: string;
}

/** Bytes of an object: from `start` up to, but not with, `end` (to its end by default), or the last `suffix`. */
export type ByteRange = { readonly start: number; readonly end?: number } | { readonly suffix: number };

/** Options of a get. */
export interface GetOptions extends CallOptions {
  readonly range?: ByteRange;
  /** The version that the object must still have: with a range, a read goes on where it broke off. */
  readonly ifMatch?: string;
  /** A version: the answer has status 304 and no body if the object still has it. */
  readonly ifNoneMatch?: string;
}

/** A Response with status 200, 206 (part of the bytes) or 304 (`ifNoneMatch` held). Its body is verified. */
export interface ObjectResponse extends Response {
  readonly info: ObjectInfo;
}

/** Options of a listing. */
export interface ListOptions extends CallOptions {
  /** Keys that contain it after the prefix are rolled up. */
  readonly delimiter?: string;
  /** Objects and prefixes in a page, at most. */
  readonly pageSize?: number;
}

/** A page of a listing. */
export interface ListPage {
  readonly objects: readonly ObjectInfo[];
  /** With a delimiter: what the rolled-up keys begin with. */
  readonly prefixes: readonly string[];
}

/** A listing: its objects one by one, or page by page. Keys come in the order of their UTF-8 bytes. */
export interface Listing extends AsyncIterable<ObjectInfo> {
  pages(): AsyncIterable<ListPage>;
}

/** One of many puts. */
export interface PutItem extends ConditionOptions {
  readonly key: string;
  readonly body: PutBody;
  readonly contentType?: string;
  readonly metadata?: Readonly<Record<string, string>>;
}

/** How one of many ended, in the order they were given. Each is on its own: there is no atomicity. */
export type ManyResult<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly error: StoreError };

/** What became of a mutation. */
export type Outcome =
  | { readonly kind: "committed"; readonly version: string }
  /** It has not taken effect and never will. */
  | { readonly kind: "fenced" }
  /** So long ago that nobody can tell. */
  | { readonly kind: "unknown" };

/** A node, as the node that answered sees it. */
export interface NodeStatus {
  readonly id: string;
  readonly url: string;
  readonly zone: string;
  /** The zone that the layout counts it in, where that is not `zone`; else empty. `node cluster plan` says why. */
  readonly layoutZone: string;
  /** In the registry now. */
  readonly registered: boolean;
  /** Heard from within the last second. */
  readonly reachable: boolean;
  /** In the layout. */
  readonly member: boolean;
  readonly softwareVersion: string;
  /** Partitions that it holds, and that it orders the writes of. */
  readonly replicaOf: number;
  readonly leads: number;
  /** Its disk is nearly full: it takes no new objects. */
  readonly full: boolean;
  /** Why it is to hold nothing: an operator wants it so, or it was away for too long. Empty: it holds its share. */
  readonly leaving: "" | "drained" | "away";
  /** What it tells of itself. Missing: it has not answered within the last seconds. */
  readonly report?: {
    /** What it holds: the bytes of keys, heads and bodies. */
    readonly bytes: number;
    /** Of its disk. */
    readonly freeBytes: number;
    /** Since it last compared what it holds with the other replicas. Missing: not since its start. */
    readonly censusMsAgo?: number;
  };
}

/** Options of a look at the cluster. */
export interface ClusterOptions extends CallOptions {
  /** Whether to tell the place of every partition, too. */
  readonly places?: boolean;
}

/** Who has a partition: nodes by their place in {@link ClusterStatus.nodes}. */
export interface PartitionPlace {
  /** Those that hold it, the preferred leader first. */
  readonly replicas: readonly number[];
  /** Those that will, while it moves; else none. */
  readonly next: readonly number[];
}

/** The cluster, as the node that answered sees it. */
export interface ClusterStatus {
  readonly cluster: string;
  /** Who answered. */
  readonly nodeId: string;
  readonly softwareVersion: string;
  readonly uptimeMs: number;
  readonly layoutVersion: number;
  readonly registryConnected: boolean;
  readonly nodes: readonly NodeStatus[];
  /** Partitions by how well they are kept: by all of their replicas, which hold the same; by a majority; by fewer. */
  readonly partitions: {
    readonly total: number;
    readonly whole: number;
    readonly degraded: number;
    readonly unavailable: number;
    /** On their way to other nodes; counted above, too. */
    readonly moving: number;
  };
  /** About how long what moves will take. 0: nothing moves, or nothing has arrived yet. */
  readonly movesLeftMs: number;
  /** An operator wants nothing to move for now. */
  readonly paused: boolean;
  /** By partition. Empty unless it was asked for. */
  readonly places: readonly PartitionPlace[];
}
