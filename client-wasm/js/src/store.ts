/** The store: what applications use. */

import type { Buckets, PrefixUsage, SignedUrlOptions, TokenSource } from "./access-types.js";
import { bucketsOf } from "./buckets.js";
import { Buffers } from "./buffers.js";
import { Caller } from "./caller.js";
import { Client, type View } from "./client.js";
import { conditionOf } from "./conditions.js";
import type { Connection } from "./connection-types.js";
import { CoreHandle, type CoreSource, Method, requireWebAssembly } from "./core-host.js";
import { endedBy } from "./ended-by.js";
import { endpointsOf } from "./endpoints.js";
import { errorOf, NotFoundError } from "./errors.js";
import type { FolderCall } from "./folder-calls.js";
import { BULK_GETS, COALESCED_GETS, Reader } from "./get.js";
import type { Grant, StoreGrants, WhoAmI } from "./grant-types.js";
import { grantsOf, tokenPrefixOf } from "./grants.js";
import { Hasher } from "./hasher.js";
import { bytesOf } from "./hex.js";
import { CALLER, type Gate, type Limits, limitsOf, remaining, type StepOptions } from "./limits.js";
import { listingOf, pageRequest, scopeOf } from "./list.js";
import { deleteMany, getMany, putMany } from "./many.js";
import { infoOf, readHead, readWhole } from "./messages.js";
import { Mutation } from "./mutation.js";
import { ObjectUrls } from "./object-urls.js";
import type { Operation } from "./operation.js";
import { captured, copied, warnOfUnknown } from "./option-names.js";
import { deferredWatch } from "./parts/deferred-watch.js";
import { PartLoader, type PartSources } from "./parts/loader.js";
import { piecesOf } from "./pieces.js";
import { PlatformTransport } from "./platform-transport.js";
import { monotonic } from "./progress.js";
import { encode } from "./protobuf.js";
import { BULK_PUTS, COALESCED_PUTS, Writer } from "./put.js";
import { run } from "./run.js";
import { isBrowser } from "./runtime.js";
import type { Tokens } from "./tokens.js";
import type {
  CallOptions, ClusterOptions, ClusterStatus, CopyOptions, CursorPage, DeleteOptions, DeletePrefixOptions, FindOptions, FindResult, GetOptions, Listing,
  ListOptions, ListPageOptions, ManyResult, MetadataOptions, ObjectHead, ObjectInfo, ObjectResponse, Outcome, PutBody,
  PutItem, PutOptions, StoreOptions, UnfinishedUpload, UpdateOptions, Updater, Upload, UrlOptions,
} from "./types.js";
import { UploadControl } from "./upload-control.js";
import type { ObjectRef, Shares, Signer, SignerOptions } from "./url-types.js";
import type { Trash, Versions } from "./version-types.js";
import { versionsOf } from "./versions.js";
import type { Watches } from "./watch.js";
import { UNLISTED, type Watch, type WatchOptions } from "./watch-types.js";
import { record, text } from "./words.js";

const UNPROXIED = Symbol("unproxied");

type FolderAction<T> = (part: typeof import("./parts/calls.js"), call: FolderCall) => Promise<T>;

/** One bucket of a cluster. Cheap to make; keep one per bucket, since it learns which nodes are well. */
export class BaseStore {
  /** The bucket that its keys belong to. */
  readonly bucket: string;
  /** Lists, creates, configures and deletes the buckets of the cluster. */
  readonly buckets: Buckets;
  /** Creates, lists and revokes links that last until they are revoked. */
  readonly shares: Shares;
  /** Shares files and folders with other users. */
  readonly grants: StoreGrants;
  /** Lists, reads, restores, locks and purges old versions. */
  readonly versions: Versions;
  /** Lists deleted objects, brings them back, and purges them. */
  readonly trash: Trash;
  /** Whether the store can reach its nodes. */
  readonly connection: Connection;
  /** @internal For `holdfast/react` and `holdfast/folders`. `tokens` is undefined unless the token comes from a function. */
  readonly identity: () => {
    readonly closed: AbortSignal;
    readonly tokens: Tokens | undefined;
    readonly errorOf: typeof errorOf;
    folders<T>(options: CallOptions, action: FolderAction<T>): Promise<T>;
  };
  readonly #client: Client;
  readonly #parts: PartLoader;
  readonly #urls: ObjectUrls;
  readonly #writer: Writer;
  readonly #reader: Reader;
  /** As they were at construction. */
  readonly #options: StoreOptions;
  readonly #newView: (token: TokenSource | undefined, view: View) => BaseStore;
  /** In a browser, the views of `through`. */
  readonly #grantViews = new Map<string, BaseStore>();
  #watches: Watches | undefined;
  readonly #timeoutMs: number | undefined;
  /** In a public method `this` may be a Proxy, as under Vue's `ref()`, and a Proxy has no private fields. */
  private readonly [UNPROXIED] = (): BaseStore => this;

  /** @internal */
  constructor(options: StoreOptions, source: CoreSource, parts: PartSources, hasher = new Hasher(), view?: View) {
    warnOfUnknown("Store", options);
    const handle = view?.parent.handle ?? new CoreHandle(endpointsOf(options.endpoints), options.endpointsOnly);
    this.bucket = text(options.bucket, "the bucket");
    this.#timeoutMs = options.timeout ?? undefined;
    this.#client = new Client(source, parts.engine, handle, hasher, new PlatformTransport(options.fetch), options, view);
    // By name, because a spread would lose inherited options.
    this.#options = captured("Store", options);
    // A view is an instance of the entry's class, whose constructor takes no parent.
    this.#newView = (token, derived) => Reflect.construct(BaseStore, [{ ...this.#options, token }, source, parts, hasher, derived], new.target);
    this.connection = this.#client.connection;
    const tokens = typeof options.token === "function" ? this.#client.tokens : undefined;
    const identity = { closed: this.#client.closed, tokens, errorOf, folders: this.#folders.bind(this) };
    this.identity = () => identity;
    this.#parts = new PartLoader(this.#client, parts);
    this.buckets = bucketsOf(this.#client, this.#parts, (given) => this.#limits(given));
    this.grants = grantsOf(this.#client, this.#parts, this.bucket, (given) => this.#limits(given));
    this.#urls = new ObjectUrls(handle.endpoints, this.bucket, options.publicUrl);
    this.shares = this.#sharesOf(this.#client, this.#urls);
    this.#writer = new Writer(this.#client, this.#parts, this.bucket, COALESCED_PUTS);
    this.#reader = new Reader(this.#client, this.bucket, COALESCED_GETS);
    ({ versions: this.versions, trash: this.trash } = versionsOf(this.#client, this.#parts, this.bucket, this.#reader, (given) => this.#limits(given)));
  }

  /**
   * A view of this store for one user, such as a server makes for each request. Without a token it is anonymous. It shares
   * the topology and the queue, but no token, batch or stream. Closing it is optional, and ends only its own calls.
   */
  withToken(token: TokenSource | null | undefined): this {
    const store = this[UNPROXIED]();
    return store.#newView(token ?? undefined, { parent: store.#client, grant: store.#client.grant }) as this;
  }

  /**
   * A view with the user's own rights and those of a grant. It follows this store's token. In a browser, one grant gives the
   * same view until that is closed, so a component may call this while it renders.
   */
  through(grant: Pick<Grant, "id" | "bucket"> | string): this {
    const [store, prefix] = [this[UNPROXIED](), tokenPrefixOf(grant, this.bucket)];
    const [parent, known] = [store.#client, store.#grantViews.get(prefix)];
    if (known !== undefined && known.#client.closed.aborted === parent.closed.aborted) {
      return known as this;
    }
    const view = store.#newView(store.#options.token, { parent, grant: prefix, tokens: parent.tokens });
    // On a server, one request must not close the view of another.
    if (isBrowser()) {
      store.#grantViews.set(prefix, view);
    }
    return view as this;
  }

  /** The caller, as the nodes see it in this bucket. */
  async whoami(options: CallOptions = {}): Promise<WhoAmI> {
    const store = this[UNPROXIED]();
    const limits = store.#limits(captured("whoami", options));
    return store.#parts.use("calls", limits, (part) => part.whoami({ client: store.#client, bucket: this.bucket, options, limits }));
  }

  /**
   * Writes an object, whole, and answers once a majority of its nodes have it on disk. A file of more than 1 MiB that was put
   * before, and not to its end, goes on where it was: also after the page was closed.
   */
  put(key: string, body: PutBody, options: PutOptions = {}): Upload {
    const [store, control] = [this[UNPROXIED](), new UploadControl()];
    return control.of(options?.signal, store.#client.closed, () => store.#put(key, body, options, control));
  }

  async #put(key: string, body: PutBody, given: PutOptions, control: UploadControl): Promise<ObjectInfo> {
    warnOfUnknown("put", given);
    control.signal.throwIfAborted();
    // Before a stream is touched, so that the caller can send it another way.
    requireWebAssembly();
    const options = this.#bound(given);
    const reading = new AbortController();
    return endedBy(reading, [control.signal, this.#client.closed], async () => {
      const pieces = piecesOf(body, key, reading.signal);
      try {
        const onProgress = options.onProgress && monotonic(options.onProgress);
        const startClock = (): Limits => this.#limits({ ...options, signal: control.signal }, control);
        const info = await this.#writer.put({ ...options, key, body }, pieces, startClock, onProgress);
        onProgress?.({ loaded: info.size, total: info.size });
        return info;
      } finally {
        pieces.end();
      }
    });
  }

  /**
   * The current user's files whose puts broke off in this browser within a week, with these endpoints and this bucket: the
   * latest first. Those that a tab is sending now are left out, where the page is a secure context. Empty without IndexedDB.
   */
  async unfinished(): Promise<UnfinishedUpload[]> {
    const store = this[UNPROXIED]();
    const limits = store.#limits({});
    return store.#parts.use("large", limits, (part) => part.unfinished(store.#client, this.bucket, limits));
  }

  /**
   * Reads an object. Rejects with {@link NotFoundError} if there is none, and never hands over a byte that its hash does not
   * prove: the chunks of 1 MiB that a range touches travel whole.
   */
  get(key: string, options: GetOptions = {}): Promise<ObjectResponse> {
    warnOfUnknown("get", options);
    const store = this[UNPROXIED]();
    return store.#reader.get(key, options, store.#limits(options));
  }

  /** Writes an object into a file that the user chose (`showSaveFilePicker`), or into any stream. */
  async saveTo(key: string, target: FileSystemFileHandle | WritableStream<Uint8Array>, options: GetOptions = {}): Promise<ObjectInfo> {
    warnOfUnknown("saveTo", options);
    const store = this[UNPROXIED]();
    // Another stream may keep what it is given.
    const buffers = "createWritable" in target ? new Buffers() : undefined;
    const { body, info } = await store.#reader.get(key, options, store.#limits(options), buffers);
    const stream = "createWritable" in target ? toFile(await target.createWritable(), buffers) : target;
    // A file appears once all of it has come.
    await (body ?? new Blob([]).stream()).pipeTo(stream, options.signal === undefined ? {} : { signal: options.signal });
    return info;
  }

  /** What is known of an object without its bytes; null if there is none. */
  async head(key: string, options: CallOptions = {}): Promise<ObjectHead | null> {
    warnOfUnknown("head", options);
    try {
      return await this[UNPROXIED]().#head(key, options);
    } catch (error) {
      if (error instanceof NotFoundError) {
        return null;
      }
      throw error;
    }
  }

  #head(key: string, options: CallOptions): Promise<ObjectHead> {
    const { handle } = this.#client;
    return this.#run({
      path: "holdfast.v1.Objects/Head",
      key,
      encode: (core) => core.headRequest(this.bucket, key),
      firstRequest: () => encode([[1, this.bucket], [2, text(key, "the key")]]),
      read: (message) => {
        const head = readHead(handle, message);
        return { ...infoOf(head.info), replicas: head.replicas };
      },
    }, options);
  }

  /** Deletes an object. False if there was none. */
  async delete(key: string, options: DeleteOptions = {}): Promise<boolean> {
    warnOfUnknown("delete", options);
    const store = this[UNPROXIED]();
    const { handle } = store.#client;
    const condition = conditionOf(options);
    return store.#run({
      path: "holdfast.v1.Objects/Delete",
      key,
      mutation: new Mutation(),
      encode: (core, { op, retry, url, attempt }) =>
        core.deleteRequest(this.bucket, key, op, condition, retry, url, attempt),
      read: (message) => readWhole<{ deleted: boolean }>(handle, Method.Delete, message).deleted,
      unchanged: (deleted) => !deleted,
    }, options);
  }

  /** Deletes many objects, each on its own. The results come in the order of the keys. */
  async deleteMany(keys: readonly string[], options: CallOptions = {}): Promise<ManyResult<boolean>[]> {
    warnOfUnknown("deleteMany", options);
    const limits = this[UNPROXIED]().#limits(options);
    return deleteMany(keys, (key) => this.delete(key, remaining(limits)), limits);
  }

  /**
   * Ends everybody's grants and links under `prefix`, then deletes the objects whose keys begin with it, and counts them.
   * Not atomic: after an error, call it again.
   */
  async deletePrefix(prefix: string, options: DeletePrefixOptions = {}): Promise<number> {
    warnOfUnknown("deletePrefix", options);
    const store = this[UNPROXIED]();
    const bound = store.#bound(options);
    return store.#folders(bound, (part, call) => part.deletePrefix(call, prefix, bound));
  }

  async #folders<T>(options: CallOptions, action: FolderAction<T>): Promise<T> {
    const limits = this.#limits(options);
    const [calls, urls] = await Promise.all([this.#parts.load("calls", limits), this.#parts.load("urls", limits)]);
    return action(calls, { client: this.#client, bucket: this.bucket, limits, store: this, linkOf: (share) => urls.linkOf(this.#urls, share) });
  }

  /**
   * Changes an object's content type, metadata or headers without uploading it again. It gets a new version. `ifMatch`, `signal`
   * and `timeout` may be in either argument; `options` takes precedence.
   */
  async setMetadata(key: string, changes: MetadataOptions, options?: MetadataOptions): Promise<ObjectInfo> {
    const merged = captured("setMetadata", overlaid(record(changes, "the changes"), record(options ?? {}, "the options")));
    warnOfUnknown("setMetadata", { ...changes, ...options });
    const store = this[UNPROXIED]();
    const limits = store.#limits(merged);
    const head = (): Promise<ObjectInfo> => store.#head(key, remaining(limits));
    return store.#parts.use("calls", limits, (part) => part.setMetadata(store.#client, this.bucket, key, head, merged, limits));
  }

  /**
   * Replaces an object's body with the result of `updater`, which runs again if another writer came first. Keeps the content
   * type, metadata and headers. Null if there is no object and `updater` wrote none.
   */
  async update(key: string, updater: Updater, options: UpdateOptions = {}): Promise<ObjectInfo | null> {
    const [store, given] = [this[UNPROXIED](), captured("update", options)];
    const limits = store.#limits(given);
    return store.#parts.use("calls", limits, (part) => part.update(this, key, updater, given, limits));
  }

  /** Writes what the key `from` holds to the key `to`, with its metadata and headers. The bytes stay on the nodes. */
  async copy(from: string, to: string, options: CopyOptions = {}): Promise<ObjectInfo> {
    warnOfUnknown("copy", options);
    return this[UNPROXIED]().#copy("Copy", from, to, options);
  }

  async #copy(method: "Copy" | "Rename", from: string, to: string, given: CopyOptions): Promise<ObjectInfo> {
    const options = this.#bound(given);
    const source = await this.#head(from, options);
    const limits = this.#limits(options);
    return this.#parts.use("calls", limits, (part) => part.copy(this.#client, { method, bucket: this.bucket, from, source, to }, options, limits));
  }

  /**
   * Gives an object another key: a node copies it, and deletes what was copied. In between both keys are there, at no time
   * neither. What somebody else writes to the old key meanwhile stays. After `outcome-unknown` or an abort both may be there.
   */
  async rename(from: string, to: string, options: CopyOptions = {}): Promise<ObjectInfo> {
    warnOfUnknown("rename", options);
    return this[UNPROXIED]().#copy("Rename", from, to, options);
  }

  /** Lists the objects whose keys begin with `prefix`. */
  list(prefix = "", options: ListOptions = {}): Listing {
    warnOfUnknown("list", options);
    const store = this[UNPROXIED]();
    return listingOf(() => {
      const bound = store.#bound(options);
      return (cursor) => store.#page(prefix, cursor, bound);
    });
  }

  /** One page of a listing. Pass its `cursor` to get the next. */
  async listPage(prefix = "", options: ListPageOptions = {}): Promise<CursorPage> {
    warnOfUnknown("listPage", options);
    return this[UNPROXIED]().#page(prefix, options.cursor ?? "", options);
  }

  /** The first or newest objects under `prefix`, optionally by part of their names. A node scans the prefix, so debounce searches. */
  async find(prefix = "", options: FindOptions = {}): Promise<FindResult> {
    const [store, given] = [this[UNPROXIED](), captured("find", options)];
    const limits = store.#limits(given);
    return store.#parts.use("calls", limits, (part) => part.find(store.#client, this.bucket, prefix, given, limits));
  }

  /** The objects and bytes under `prefix`, and the limits on the caller's writes there. Needs the right to list it. */
  async usage(prefix = "", options: CallOptions = {}): Promise<PrefixUsage> {
    warnOfUnknown("usage", options);
    const [store, bucket] = [this[UNPROXIED](), this.bucket];
    const limits = store.#limits(options);
    return store.#parts.use("calls", limits, (part) => run(store.#client, { ...part.usageRequest(bucket, prefix), bucket }, limits));
  }

  /** A live listing of the keys that begin with `prefix`. Nothing is sent until it is iterated or subscribed to. */
  watch(prefix = "", options: WatchOptions = {}): Watch {
    warnOfUnknown("watch", options);
    const [store, scope, signal] = [this[UNPROXIED](), scopeOf(this.bucket, prefix, options), options.signal ?? undefined];
    const open = (): Watch | undefined => {
      const part = store.#parts.loaded("watch");
      store.#watches ??= part && new part.Watches(store.#client, store.#options);
      return store.#watches?.watch(scope, signal, UNLISTED in options);
    };
    return open() ?? deferredWatch(store.#parts, store.#client.closed, signal, open);
  }

  /** Settles a mutation that ended as `outcome-unknown`: `operation` is the error's. */
  async outcome(key: string, operation: string, options: CallOptions = {}): Promise<Outcome> {
    warnOfUnknown("outcome", options);
    const store = this[UNPROXIED]();
    const { handle } = store.#client;
    const id = bytesOf(text(operation, "the operation"));
    return store.#run({
      path: "holdfast.v1.Objects/Outcome",
      key,
      encode: (core) => core.outcomeRequest(this.bucket, key, id),
      read: (message) => {
        const { kind, version } = readWhole<{ kind: Outcome["kind"]; version: string }>(handle, Method.Outcome, message);
        return kind === "committed" ? { kind, version } : { kind };
      },
    }, options);
  }

  /** Many puts in few round trips. Each is on its own; the results come in the order of the items. */
  async putMany(items: readonly PutItem[], options: CallOptions = {}): Promise<ManyResult<ObjectInfo>[]> {
    warnOfUnknown("putMany", options);
    const store = this[UNPROXIED]();
    options.signal?.throwIfAborted();
    return putMany(store.#client, new Writer(store.#client, store.#parts, this.bucket, BULK_PUTS), items, store.#limits(options));
  }

  /** Many gets in few round trips. The results come in the order of the keys. */
  async getMany(keys: readonly string[], options: CallOptions = {}): Promise<ManyResult<ObjectResponse>[]> {
    warnOfUnknown("getMany", options);
    const store = this[UNPROXIED]();
    options.signal?.throwIfAborted();
    return getMany(store.#client, new Reader(store.#client, this.bucket, BULK_GETS), keys, store.#limits(options));
  }

  /** The cluster, as the node that answers sees it. */
  cluster(options: ClusterOptions = {}): Promise<ClusterStatus> {
    warnOfUnknown("cluster", options);
    const [store, withPlaces] = [this[UNPROXIED](), options.places === true];
    const limits = store.#limits(options);
    return store.#parts.use("calls", limits, (part) => run(store.#client, part.statusRequest(store.#client.handle, this.bucket, withPlaces), limits));
  }

  /**
   * Where an object can be fetched by plain HTTP, for `<img src>` and links: at `publicUrl`, or else at the best address that
   * has answered this store, or else at the first endpoint.
   */
  async url(key: string, options: UrlOptions = {}): Promise<string> {
    const [store, given] = [this[UNPROXIED](), captured("url", options)];
    const limits = store.#anonymousLimits();
    return store.#parts.use("urls", limits, (part) => part.plainUrl(store.#client, store.#urls, key, given, limits));
  }

  /** The value of `<img srcset>` for an object that needs no token. The options are those of a signer's `srcset`. */
  async srcset(object: ObjectRef, widths: readonly number[], options: UrlOptions = {}): Promise<string> {
    const [store, each, given] = [this[UNPROXIED](), copied(widths), captured("srcset", options)];
    const limits = store.#anonymousLimits();
    return store.#parts.use("urls", limits, (part) => part.plainSrcset(store.#client, store.#urls, object, each, given, limits));
  }

  /**
   * Makes one call, and returns a signer for the keys that begin with `prefix`. Its URLs are the same across reloads and
   * nodes, so browsers cache what they show. The caller must be allowed to read everything under the prefix.
   */
  async signer(prefix: string, options: SignerOptions = {}): Promise<Signer> {
    const [store, given] = [this[UNPROXIED](), captured("signer", options)];
    const limits = store.#limits(given);
    return store.#parts.use("urls", limits, (part) => part.createSigner(store.#client, store.#urls, prefix, given, limits));
  }

  /**
   * An address for one object that works without sign-in until it expires: for `<img src>`, sharing and uploads by PUT.
   * It grants at most the caller's own rights.
   */
  async signedUrl(key: string, options: SignedUrlOptions = {}): Promise<string> {
    const [store, given] = [this[UNPROXIED](), captured("signedUrl", options)];
    const limits = store.#limits(given);
    const urlOf = await store.#parts.use("urls", limits, (part) => run(store.#client, part.signing(store.#urls, key, given), limits));
    return urlOf();
  }

  /**
   * Ends all calls, uploads and watches at once, and rejects later ones, with the code `closed`; a write that was sent ends
   * as `outcome-unknown`. Files can be resumed by another store. Resolves when other unfinished uploads have been aborted.
   */
  close(): Promise<void> {
    return this[UNPROXIED]().#client.close();
  }

  #sharesOf(client: Client, urls: ObjectUrls): Shares {
    const listing = (method: "List" | "ListAll"): Shares["list"] => async (prefix = "", options = {}) => {
      const limits = this.#limits(captured("shares", options));
      return this.#parts.use("urls", limits, (part) => part.listShares(client, urls, method, prefix, limits));
    };
    return {
      create: async (key, options = {}) => {
        const given = captured("shares.create", options);
        const limits = this.#limits(given);
        return this.#parts.use("urls", limits, (part) => part.createShare(client, urls, key, given, limits));
      },
      createFolder: async (prefix, options = {}) => {
        const given = captured("shares.createFolder", options);
        const limits = this.#limits(given);
        return this.#parts.use("urls", limits, (part) => part.createFolderShare(client, urls, prefix, given, limits));
      },
      list: listing("List"),
      listAll: listing("ListAll"),
      revoke: async (id, options = {}) => {
        const limits = this.#limits(captured("revoke", options));
        return this.#parts.use("urls", limits, (part) => part.revokeShare(client, urls.bucket, id, limits));
      },
    };
  }

  #page(prefix: string, cursor: string, options: ListOptions): Promise<CursorPage> {
    return this.#run(pageRequest(this.#client.handle, scopeOf(this.bucket, prefix, options), cursor, options.pageSize), options);
  }

  #run<T>(operation: Omit<Operation<T>, "bucket">, options: CallOptions): Promise<T> {
    return run(this.#client, { ...operation, bucket: this.bucket }, this.#limits(options));
  }

  #limits({ timeout, signal, [CALLER]: caller = this.#client.newCaller() }: StepOptions, gate?: Gate): Limits {
    return limitsOf(timeout ?? this.#timeoutMs, { signal: signal ?? undefined, gate, caller });
  }

  /** For a call that needs no token. */
  #anonymousLimits(): Limits {
    return limitsOf(this.#timeoutMs, { caller: new Caller(undefined, this.#client.closed) });
  }

  /** Ties all steps that take these options to the current user. */
  #bound<Options extends CallOptions>(options: Options & StepOptions): Options & StepOptions {
    return { ...options, [CALLER]: options[CALLER] ?? this.#client.newCaller() };
  }
}

/** Reads `top`, then `base`. A spread would lose inherited getters, and let `ifMatch: undefined` remove a condition. */
function overlaid(base: MetadataOptions, top: MetadataOptions): MetadataOptions {
  return new Proxy({}, { get: (_, name: keyof MetadataOptions) => (top[name] === undefined ? base : top)[name] });
}

/** Writes into a file, and keeps nothing of what was written. */
function toFile(file: FileSystemWritableFileStream, buffers: Buffers | undefined): WritableStream<Uint8Array<ArrayBuffer>> {
  return new WritableStream({
    async write(bytes) {
      await file.write(bytes);
      buffers?.giveBack(bytes);
    },
    close: () => file.close(),
    abort: (reason) => file.abort(reason),
  });
}
