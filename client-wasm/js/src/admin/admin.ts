import { Access } from "../generated/holdfast/v1/access_pb.js";
import { Cluster } from "../generated/holdfast/v1/cluster_pb.js";
import { Grants } from "../generated/holdfast/v1/grants_pb.js";
import { Hooks } from "../generated/holdfast/v1/hooks_pb.js";
import { Usage } from "../generated/holdfast/v1/usage_pb.js";
import { Versions } from "../generated/holdfast/v1/versions_pb.js";
import { bytesOf, hexOf } from "../hex.js";
import { list, text, texts, unsigned } from "./arguments.js";
import { Connection } from "./connection.js";
import { DeliveryQueue } from "./delivery-queue.js";
import { AdminError } from "./error.js";
import { expireRequest } from "./expire.js";
import { answerOf, hooksOf } from "./hook-replies.js";
import { hookFields } from "./hook-request.js";
import type {
  Delivery,
  DeliveryChangeOptions,
  DeliverySelection,
  DeliveryState,
  Hook,
  HookAnswer,
  HookRequest,
  SavedHook,
} from "./hook-types.js";
import { issuerFields } from "./issuer-request.js";
import { checkKeyOptions, keyFields } from "./key-request.js";
import { parseMetrics, type Sample } from "./metrics.js";
import { issuersOf, keysOf, planOf, scrubOf, statusOf, uploadsOf } from "./replies.js";
import type {
  AdminCallOptions,
  AdminOptions,
  CreatedKey,
  ExpiredEntry,
  ExpireOptions,
  ExplainRequest,
  Explanation,
  FullStatus,
  IssuerRequest,
  KeyImport,
  KeyRequest,
  LayoutChange,
  LayoutPlan,
  ListedIssuer,
  ListedKey,
  OpenUpload,
  ScrubStatus,
  UploadList,
} from "./types.js";

/** How long a node waits for a webhook's receiver. */
const RECEIVER_TIMEOUT_MS = 15_000;
const KEY_OPTIONS_FEATURE_LEVEL = 4;
const ISSUER_DETAILS_FEATURE_LEVEL = 5;

/** Administers a cluster. On a secured one, `status` and `metrics` need a monitor or admin key, the rest an admin key. */
export class Admin {
  readonly #connection: Connection;

  constructor(options: AdminOptions = {}) {
    this.#connection = new Connection(options);
  }

  /** The cluster as one node sees it. `places` adds every partition's replicas. Later calls fail over to its nodes. */
  async status(options: AdminCallOptions & { readonly places?: boolean } = {}): Promise<FullStatus> {
    const request = { withPlaces: Boolean(options.places) };
    const status = statusOf(await this.#connection.call("read", Cluster.method.status, request, options));
    this.#connection.onAdvertised(status.nodes.filter((node) => node.registered).map((node) => node.url));
    return status;
  }

  /** One node's metrics. `url` is an endpoint, by default the first, or a node's address from {@link status}. */
  async metrics(url?: string, options?: AdminCallOptions): Promise<Sample[]> {
    return parseMetrics(await this.#connection.metrics(url, options));
  }

  async listKeys(options?: AdminCallOptions): Promise<ListedKey[]> {
    return keysOf(await this.#connection.call("read", Access.method.listKeys, {}, options));
  }

  /** Also takes an entry of {@link listKeys} without its `id`, `accessKeyId` and `created`, unless `mc admin` manages that key. */
  async createKey(key: KeyRequest, options?: AdminCallOptions): Promise<CreatedKey> {
    checkKeyOptions(options);
    const request = { requestId: requestId(), ...keyFields(key) };
    await this.#checkFeatureLevel(request, options);
    const reply = await this.#connection.call("change", Access.method.createKey, request, options);
    return { id: reply.id, token: reply.token };
  }

  /** Keeps an app's S3 credentials. Importing the same key again changes nothing. Needs feature level 3. */
  async importKey({ accessKeyId, secretAccessKey, ...key }: KeyImport, options?: AdminCallOptions): Promise<CreatedKey> {
    checkKeyOptions(options);
    const request = { requestId: requestId(), ...keyFields(key), ...texts({ accessKeyId, secretAccessKey }) };
    await this.#checkFeatureLevel(request, options);
    const reply = await this.#connection.call("change", Access.method.importKey, request, options);
    return { id: reply.id, token: reply.token };
  }

  /** An older node would create a key that lasts forever, and has only its first scope. */
  async #checkFeatureLevel({ expiresUnixMs, moreScopes }: ReturnType<typeof keyFields>, options?: AdminCallOptions): Promise<void> {
    if (!expiresUnixMs && moreScopes.length === 0) return;
    await this.#requireFeatureLevel(KEY_OPTIONS_FEATURE_LEVEL, "a key that expires or has several scopes", options);
  }

  /** Older nodes ignore the fields that they do not know, so a request with such fields must not be sent. */
  async #requireFeatureLevel(level: number, feature: string, options?: AdminCallOptions): Promise<void> {
    const { featureLevel } = await this.#connection.call("read", Cluster.method.status, {}, options);
    if (featureLevel < level) throw new AdminError("invalid", `${feature} needs feature level ${level}: upgrade every node first`);
  }

  /** Also ends the key's signed URLs, sessions and service accounts. */
  async revokeKey(id: string, options?: AdminCallOptions): Promise<void> {
    const request = { requestId: requestId(), name: text(id, "the key's id") };
    await this.#connection.call("change", Access.method.revokeKey, request, options);
  }

  /** The sources of users' JWTs, without their shared secrets. */
  async listIssuers(options?: AdminCallOptions): Promise<ListedIssuer[]> {
    return issuersOf(await this.#connection.call("read", Access.method.listIssuers, {}, options));
  }

  /** Adds an issuer, or replaces all settings of the one with this name, including its secret and its roles. */
  async setIssuer(issuer: IssuerRequest, options?: AdminCallOptions): Promise<void> {
    const request = { requestId: requestId(), ...issuerFields(issuer) };
    if (request.details !== undefined) {
      await this.#requireFeatureLevel(ISSUER_DETAILS_FEATURE_LEVEL, "an issuer with several audiences, console sign-in or roles", options);
    }
    await this.#connection.call("change", Access.method.putIssuer, request, options);
  }

  /** Its users' tokens are refused from then on. */
  async deleteIssuer(name: string, options?: AdminCallOptions): Promise<void> {
    const request = { requestId: requestId(), name: text(name, "the issuer's name") };
    await this.#connection.call("change", Access.method.deleteIssuer, request, options);
  }

  /** Why a request would be allowed or denied. Quota usage and origins are not checked. */
  async explain(request: ExplainRequest, options?: AdminCallOptions): Promise<Explanation> {
    const { bucket, key, verb, token = "", claims, issuer = "", size = 0, contentType = "", config, grant } = request;
    const fields = {
      ...texts({ bucket, key, verb, token, issuer, contentType }),
      ...(config !== undefined && texts({ config })),
      claims: claims ? JSON.stringify(claims) : "",
      size: BigInt(unsigned(size, "size")),
    };
    const { allowed, lines } = grant === undefined
      ? await this.#connection.call("read", Access.method.explain, fields, options)
      : await this.#connection.call("read", Grants.method.explain, { request: fields, id: text(grant, "the grant") }, options);
    return { allowed, lines };
  }

  /** The unfinished uploads of all users under a prefix, including S3 multipart uploads. */
  async listUploads(bucket: string, prefix = "", options?: AdminCallOptions): Promise<UploadList> {
    const request = { bucket: text(bucket, "the bucket"), prefix: text(prefix, "the prefix") };
    return uploadsOf(await this.#connection.call("read", Usage.method.listUploads, request, options));
  }

  /** Frees the space of an entry of {@link listUploads}. Succeeds also if it has ended, and never changes an object. */
  async abortUpload(upload: Omit<OpenUpload, "bytes" | "idleMs">, options?: AdminCallOptions): Promise<void> {
    const request = {
      bucket: text(upload.bucket, "the upload's bucket"),
      key: text(upload.key, "the upload's key"),
      id: text(upload.id, "the upload's id"),
      multipart: Boolean(upload.multipart),
    };
    await this.#connection.call("change", Usage.method.abortUpload, request, options);
  }

  /** Applies a bucket's expiry rules now, or tells what they would delete. It works only while it is iterated, a page of keys at a time. */
  expire(bucket: string, options: ExpireOptions): AsyncIterable<ExpiredEntry> {
    return this.#expired(expireRequest(bucket, options), options);
  }

  async *#expired(request: ReturnType<typeof expireRequest>, options: AdminCallOptions): AsyncGenerator<ExpiredEntry> {
    let pageToken = "";
    do {
      const page = await this.#connection.call(request.dryRun ? "read" : "change", Versions.method.expire, { ...request, pageToken }, options);
      for (const { key, kind, id, size, rule } of page.entries) {
        yield { key, kind: kind as ExpiredEntry["kind"], id, size: Number(size), rule };
      }
      pageToken = page.nextPageToken;
    } while (pageToken !== "");
  }

  /** The webhooks by name, with the state of their queues and without their secrets. */
  async listHooks(options?: AdminCallOptions): Promise<Hook[]> {
    return hooksOf(await this.#connection.call("read", Hooks.method.list, {}, options));
  }

  /** Adds a webhook, or replaces all settings of the one with this name, which keeps its secret and its queue. */
  async setHook(hook: HookRequest, options?: AdminCallOptions): Promise<SavedHook> {
    const request = { requestId: requestId(), hook: hookFields(hook) };
    const { secret, warnings } = await this.#connection.call("change", Hooks.method.put, request, options);
    return { secret, warnings };
  }

  /** Reads the hook's settings and writes them back, so it can overwrite a concurrent change. Writes record no events for a disabled hook. */
  async setHookEnabled(name: string, enabled: boolean, options?: AdminCallOptions): Promise<void> {
    text(name, "the hook's name");
    if (typeof enabled !== "boolean") throw new AdminError("invalid", "enabled must be true or false");
    const { hooks } = await this.#connection.call("read", Hooks.method.list, {}, options);
    const hook = hooks.find((each) => each.hook?.name === name)?.hook;
    if (hook === undefined) throw new AdminError("not-found", `there is no hook "${name}"`);
    await this.#connection.call("change", Hooks.method.put, { requestId: requestId(), hook: { ...hook, disabled: !enabled } }, options);
  }

  /** Also discards its pending and failed deliveries. */
  async deleteHook(name: string, options?: AdminCallOptions): Promise<void> {
    const request = { requestId: requestId(), name: text(name, "the hook's name") };
    await this.#connection.call("change", Hooks.method.delete, request, options);
  }

  /** Sends a test event, and resolves also if the receiver fails: check `ok`. The default timeout grows by the receiver's 15 s. */
  async testHook(name: string, options?: AdminCallOptions): Promise<HookAnswer> {
    const timeout = options?.timeout ?? this.#connection.timeoutMs + RECEIVER_TIMEOUT_MS;
    const request = { name: text(name, "the hook's name") };
    return answerOf(await this.#connection.call("read", Hooks.method.test, request, { ...options, timeout }));
  }

  /** The secret that signs the hook's requests. */
  async hookSecret(name: string, options?: AdminCallOptions): Promise<string> {
    const request = { requestId: requestId(), name: text(name, "the hook's name") };
    return (await this.#connection.call("read", Hooks.method.secret, request, options)).secret;
  }

  /** Returns a new secret. Requests are signed with the previous one too, for a day. */
  async rotateHookSecret(name: string, options?: AdminCallOptions): Promise<string> {
    const request = { requestId: requestId(), name: text(name, "the hook's name"), rotate: true };
    return (await this.#connection.call("change", Hooks.method.secret, request, options)).secret;
  }

  /** The events that a hook has not delivered, the oldest first. Pages are read as it is iterated. */
  listDeliveries(name: string, state: DeliveryState = "pending", options?: AdminCallOptions): AsyncIterable<Delivery> {
    return new DeliveryQueue(this.#connection, name, options).list(state);
  }

  /** Makes deliveries pending and due now, and counts those that were queued. Not atomic: after an error, call it again. */
  async replayDeliveries(name: string, selection: DeliverySelection, options?: DeliveryChangeOptions): Promise<number> {
    return new DeliveryQueue(this.#connection, name, options).change("replay", selection);
  }

  /** Removes deliveries without sending them, and counts those that were queued. Not atomic: after an error, call it again. */
  async discardDeliveries(name: string, selection: DeliverySelection, options?: DeliveryChangeOptions): Promise<number> {
    return new DeliveryQueue(this.#connection, name, options).change("discard", selection);
  }

  /** What a change, such as a drain, would move. Changes nothing. */
  async planLayout(change: LayoutChange, options?: AdminCallOptions): Promise<LayoutPlan> {
    const request = { ...layoutFields(change), dryRun: true };
    return planOf(change, await this.#connection.call("read", Cluster.method.changeLayout, request, options));
  }

  /** Starts a planned change. Rejects with `invalid` if the layout has changed since the plan. */
  async applyLayout(plan: LayoutPlan, options?: AdminCallOptions): Promise<void> {
    const request = { ...layoutFields(plan.change), layoutVersion: BigInt(unsigned(plan.layoutVersion, "layoutVersion")) };
    await this.#connection.call("change", Cluster.method.changeLayout, request, options);
  }

  /** Pauses or resumes rebalancing. */
  async setPaused(paused: boolean, options?: AdminCallOptions): Promise<void> {
    await this.#connection.call("change", Cluster.method.changeLayout, { paused: Boolean(paused) }, options);
  }

  /** Starts a scrub on all nodes. Call it again with the result's `id` until it is `sound`. */
  async scrub(id = hexOf(crypto.getRandomValues(new Uint8Array(8))), options?: AdminCallOptions): Promise<ScrubStatus> {
    if (!/^[0-9a-f]{16}$/.test(id)) throw new AdminError("invalid", "a scrub id has 16 hex digits");
    const request = { id: new DataView(bytesOf(id).buffer).getBigUint64(0, true) };
    return scrubOf(id, await this.#connection.call("read", Cluster.method.scrub, request, options));
  }
}

function layoutFields({ drain = [], undrain = [], replication = 0, shareZones }: LayoutChange) {
  return {
    drain: list(drain, "drain"),
    undrain: list(undrain, "undrain"),
    replication: unsigned(replication, "replication"),
    shareZones: Boolean(shareZones),
  };
}

function requestId(): Uint8Array {
  return crypto.getRandomValues(new Uint8Array(16));
}
