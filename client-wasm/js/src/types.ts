/** What applications pass in and get back. */

import type { TokenSource } from "./access-types.js";
import type { StoreError } from "./errors.js";
import type { ImageOptions } from "./url-types.js";

/** Options of a {@link Store}. */
export interface StoreOptions {
  /** The bucket that the store's keys belong to. */
  readonly bucket: string;
  /**
   * Addresses of any nodes or proxies, which may have a path; other nodes are learnt from them. A string may list several,
   * separated by commas. Empty entries are ignored. Default: the page's origin.
   */
  readonly endpoints?: string | URL | readonly (string | URL)[];
  /** Use only `endpoints`, never the addresses that nodes advertise. */
  readonly endpointsOnly?: boolean;
  /** The address in all URLs that the store makes, such as a load balancer or CDN. The store sends no request to it. */
  readonly publicUrl?: string | URL | undefined;
  /**
   * Added to every request, such as a proxy's credentials. A function is called for each request; if it throws, the call
   * fails. Advertised addresses receive them too, unless `endpointsOnly` is set.
   */
  readonly headers?: RequestHeaders | (() => RequestHeaders | Promise<RequestHeaders>);
  /**
   * Sent as `authorization: Bearer`. A function is called for every call and request, so it should cache its token. When a
   * node refuses the token, the function is called with `refresh: true`, and the request is repeated with the new one. A
   * call never continues with another user's token.
   */
  readonly token?: TokenSource | undefined;
  /**
   * Whether the `token` and `headers` functions serve one user at a time, so that concurrent calls may share tokens, refreshes,
   * batches and streams. Default: true only in pages and their workers. Never set it on a store that serves several users.
   */
  readonly singleUser?: boolean | undefined;
  /** The default of {@link CallOptions.timeout}. */
  readonly timeout?: number;
  /** Instead of the platform's. Uploads then progress by whole chunks. The buffers of its answers are taken over. */
  readonly fetch?: typeof fetch;
}

/** HTTP request headers. */
export type RequestHeaders = Readonly<Record<string, string>> | Headers;

/** Options of every call. */
export interface CallOptions {
  /** Aborts the call: it rejects with the signal's reason. A mutation may have happened all the same. */
  readonly signal?: AbortSignal;
  /**
   * How long the whole call may take, in ms, including retries and time in the queue, but not the wait for a stream's first
   * MiB. Above 1 MiB it applies to each step: a chunk has at least two minutes, and is retried for five while the link is down.
   *
   * Without a timeout a call fails only after 30 s without progress; puts and gets then retry for five minutes while no
   * node answers. While the browser is offline it waits without limit.
   */
  readonly timeout?: number;
}

/** What must hold for a mutation to take effect: at most one of the two. */
export interface ConditionOptions {
  /** The version or ETag that the object must have; `*`: any, so long as it is there; null: there must be no object. */
  readonly ifMatch?: string | null;
  /** `*`: there must be no object. */
  readonly ifNoneMatch?: "*";
}

/** HTTP headers that are stored with an object and served with it: at most 3,072 bytes together, or 1,024 below feature level 3. */
export interface StoredHeaders {
  readonly cacheControl?: string;
  /** The only one that may go beyond visible ASCII, from feature level 3. */
  readonly contentDisposition?: string;
  /** How the stored bytes are encoded. The package neither encodes nor decodes them. */
  readonly contentEncoding?: string;
  readonly contentLanguage?: string;
  /** An HTTP date. */
  readonly expires?: string;
}

/** {@link StoredHeaders} as a put takes them. */
export interface StoredHeaderOptions extends Omit<StoredHeaders, "expires"> {
  readonly expires?: string | Date;
}

/** What the server records about an object. Anonymous callers and signed URLs are told none of it. */
export interface RecordedAttributes {
  /** Who put it: `user:ISSUER:SUBJECT`, `key:ID` or `root`. Absent if it was put without a token. */
  readonly owner?: string;
  /** Set through S3. Anyone may read the object while its bucket has `objectAcls`. */
  readonly acl?: "public-read";
}

/** An object, without its bytes. */
export interface ObjectInfo extends StoredHeaders, RecordedAttributes {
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

/** A put under way: await it. */
export interface Upload<T = ObjectInfo> extends Promise<T> {
  /** Holds back queued requests until {@link resume}; those under way finish. The timeout restarts on resume. */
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

/** How far a put or get is. */
export interface Progress {
  /** Bytes sent or received. */
  readonly loaded: number;
  /** Bytes in all; of a stream, so far. */
  readonly total: number;
}

/** Options of a put. */
export interface PutOptions extends CallOptions, ConditionOptions, StoredHeaderOptions {
  /** Default: a Blob's own type, else a guess from the key's extension. Guessed text types get `; charset=utf-8`. */
  readonly contentType?: string;
  /** Names of a-z, 0-9, `-`, `_` and `.`; at most 2,048 bytes in all. */
  readonly metadata?: Readonly<Record<string, string>>;
  /**
   * Called as bytes leave (byte by byte in windows and workers, elsewhere by chunks), and once at the end. Of more than 1 MiB
   * also eight times a second while nodes are waited for. `loaded` never decreases.
   */
  readonly onProgress?: (progress: Progress) => void;
}

/** Options of a delete. */
export interface DeleteOptions extends CallOptions, ConditionOptions {}

/** Options of `deletePrefix`. The timeout applies to each page of keys. */
export interface DeletePrefixOptions extends CallOptions {
  /** Allows the empty prefix, which deletes every object in the bucket. */
  readonly all?: boolean;
  /** Only counts the objects. It does not check the right to delete them. */
  readonly dryRun?: boolean;
  /** Called after each page of keys, with the count so far. */
  readonly onProgress?: (progress: { readonly deleted: number }) => void;
  /** Empties a folder that stays shared. By default its grants, invitations and links end, whoever made them. */
  readonly keepGrants?: boolean;
}

/** Options of `find`. */
export interface FindOptions extends CallOptions {
  /** `newest` is by `modified`. Default: `key`. */
  readonly sort?: "key" | "newest" | undefined;
  /** From 1 to 1,000. Default: 50. */
  readonly limit?: number | undefined;
  /** Part of the key after the prefix, in any case. */
  readonly name?: string | undefined;
}

/** The best matches, in the order asked for. */
export interface FindResult {
  readonly objects: ObjectInfo[];
  /** False: the search stopped after 500,000 keys, and later keys may match too. */
  readonly complete: boolean;
}

/** Changes to an object's attributes. Omitted ones stay, and the empty string removes a header. */
export interface ObjectAttributes extends StoredHeaderOptions {
  readonly contentType?: string;
  /** Replaces all names and values. */
  readonly metadata?: Readonly<Record<string, string>>;
}

/** Options of `setMetadata`. */
export interface MetadataOptions extends CallOptions, ObjectAttributes, Pick<ConditionOptions, "ifMatch"> {}

/** Options of `update`. The condition is checked before each run of the updater. */
export interface UpdateOptions extends CallOptions, ConditionOptions, ObjectAttributes {}

/** Computes a new body from the current object, which is null if there is none. Undefined writes nothing. */
export type Updater = (current: ObjectResponse | null) => PutBody | undefined | Promise<PutBody | undefined>;

/** Options of a copy; the condition is about the new key. */
export interface CopyOptions extends CallOptions, ConditionOptions {
  /** The version or ETag that the old key must have. Null means absent, so it never holds. */
  readonly fromVersion?: string | null;
  /** The bucket of the new key. Default: the store's. */
  readonly toBucket?: string;
}

/** Bytes of an object: from `start` up to, but not with, `end` (to its end by default), or the last `suffix`. */
export type ByteRange = { readonly start: number; readonly end?: number } | { readonly suffix: number };

/** Options of a get. */
export interface GetOptions extends CallOptions {
  readonly range?: ByteRange;
  /** The version or ETag that the object must still have, to resume a read with a range. Null means absent. */
  readonly ifMatch?: string | null;
  /** A version or ETag: the answer has status 304 and no body if the object still has it. */
  readonly ifNoneMatch?: string | null;
  /**
   * Called as bytes arrive, and last with `loaded` equal to `total`, the size of the object or range. Above 1 MiB bytes arrive
   * while the body is read.
   */
  readonly onProgress?: (progress: Progress) => void;
}

/** Options of `url`. */
export interface UrlOptions extends ImageOptions {
  /** A version or ETag. The address can be cached as immutable, and answers 404 once the object has another version. */
  readonly version?: string | null;
  /** Makes browsers save the object, under this name if it is a string. No signature covers it. */
  readonly download?: boolean | string;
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
export interface ListPage<Entry = ObjectInfo> {
  readonly objects: readonly Entry[];
  /** With a delimiter: what the rolled-up keys begin with. */
  readonly prefixes: readonly string[];
}

/** Options of `listPage`. */
export interface ListPageOptions extends ListOptions {
  /** From the previous page of the same prefix and delimiter. Without one, the first page. */
  readonly cursor?: string | null | undefined;
}

/** A page, and where the next begins. */
export interface CursorPage<Entry = ObjectInfo> extends ListPage<Entry> {
  /** Null on the last page. */
  readonly cursor: string | null;
}

/** A listing: its objects one by one, or page by page. Keys come in the order of their UTF-8 bytes. */
export interface Listing<Entry = ObjectInfo, Page = ListPage<Entry>> extends AsyncIterable<Entry> {
  pages(): AsyncIterable<Page>;
}

/** One of many puts. */
export interface PutItem extends ConditionOptions, StoredHeaderOptions {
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
  /** Why the cluster is not safe to expose. Missing or empty if there is no warning. */
  readonly accessWarning?: string;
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
