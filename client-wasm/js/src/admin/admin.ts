import { bytesOf, hexOf } from "../hex.js";
import { encode, type Field } from "../protobuf.js";
import { Connection } from "./connection.js";
import { AdminError } from "./error.js";
import { parseMetrics, type Sample } from "./metrics.js";
import { keysOf, planOf, scrubOf, statusOf, uploadsOf } from "./replies.js";
import type {
  AccessKey,
  AdminCallOptions,
  AdminOptions,
  CreatedKey,
  ExplainRequest,
  Explanation,
  FullStatus,
  KeyRequest,
  LayoutChange,
  LayoutPlan,
  OpenUpload,
  ScrubStatus,
  UploadList,
} from "./types.js";

const ALL_VERBS = ["read", "list", "create", "replace", "delete"];
/** Field 1, as a fixed64. */
const SCRUB_ID_TAG = 0x09;

/** Administers a cluster. On a secured one, `status` and `metrics` need a monitor or admin key, the rest an admin key. */
export class Admin {
  readonly #connection: Connection;

  constructor(options: AdminOptions = {}) {
    this.#connection = new Connection(options);
  }

  /** The cluster as one node sees it. `places` adds every partition's replicas. Later calls fail over to its nodes. */
  async status(options: AdminCallOptions & { readonly places?: boolean } = {}): Promise<FullStatus> {
    const request = encode([[1, options.places ? 1 : 0]]);
    const status = statusOf(await this.#connection.call("read", "Cluster/Status", request, options));
    this.#connection.onAdvertised(status.nodes.filter((node) => node.registered).map((node) => node.url));
    return status;
  }

  /** One node's metrics. `url` is an endpoint, by default the first, or a node's address from {@link status}. */
  async metrics(url?: string, options?: AdminCallOptions): Promise<Sample[]> {
    return parseMetrics(await this.#connection.metrics(url, options));
  }

  async listKeys(options?: AdminCallOptions): Promise<AccessKey[]> {
    return keysOf(await this.#connection.call("read", "Access/ListKeys", encode([]), options));
  }

  async createKey(key: KeyRequest, options?: AdminCallOptions): Promise<CreatedKey> {
    const { name, role = "data", bucket = "", prefix = "", verbs = role === "data" ? ALL_VERBS : [], ...rest } = key;
    // Ignoring a misspelt scope would widen access.
    const [unknown] = Object.keys(rest);
    if (unknown !== undefined) throw new AdminError("invalid", `a key has no field "${unknown}"`);
    const fields = encode([[2, name], [3, role], [4, bucket], [5, prefix], ...repeated(6, verbs)]);
    const request = encode([requestId(), [2, fields]]);
    const reply = await this.#connection.call("change", "Access/CreateKey", request, options);
    return { id: reply.text(1), token: reply.text(2) };
  }

  /** Also ends the URLs that the key has signed. */
  async revokeKey(id: string, options?: AdminCallOptions): Promise<void> {
    await this.#connection.call("change", "Access/RevokeKey", encode([requestId(), [2, id]]), options);
  }

  /** Why a request would be allowed or denied. Quota usage and origins are not checked. */
  async explain(request: ExplainRequest, options?: AdminCallOptions): Promise<Explanation> {
    const { bucket, key, verb, token = "", claims, issuer = "", size = 0, contentType = "", config } = request;
    const fields: Field[] = [
      [1, bucket],
      [2, key],
      [3, verb],
      [4, token],
      [5, claims ? JSON.stringify(claims) : ""],
      [6, issuer],
      [7, unsigned(size, "size")],
      [8, contentType],
    ];
    if (config !== undefined) fields.push([9, config]);
    const reply = await this.#connection.call("read", "Access/Explain", encode(fields), options);
    return { allowed: reply.number(1) === 1, lines: reply.texts(2) };
  }

  /** The unfinished uploads of all users under a prefix, including S3 multipart uploads. */
  async listUploads(bucket: string, prefix = "", options?: AdminCallOptions): Promise<UploadList> {
    const request = encode([
      [1, text(bucket, "the bucket")],
      [2, text(prefix, "the prefix")],
    ]);
    return uploadsOf(await this.#connection.call("read", "Usage/ListUploads", request, options));
  }

  /** Frees the space of an entry of {@link listUploads}. Succeeds also if it has ended, and never changes an object. */
  async abortUpload(upload: Omit<OpenUpload, "bytes" | "idleMs">, options?: AdminCallOptions): Promise<void> {
    const request = encode([
      [1, text(upload.bucket, "the upload's bucket")],
      [2, text(upload.key, "the upload's key")],
      [3, text(upload.id, "the upload's id")],
      [6, upload.multipart ? 1 : 0],
    ]);
    await this.#connection.call("change", "Usage/AbortUpload", request, options);
  }

  /** What a change, such as a drain, would move. Changes nothing. */
  async planLayout(change: LayoutChange, options?: AdminCallOptions): Promise<LayoutPlan> {
    const request = encode([...layoutFields(change), [5, 1]]);
    return planOf(change, await this.#connection.call("read", "Cluster/ChangeLayout", request, options));
  }

  /** Starts a planned change. Rejects with `invalid` if the layout has changed since the plan. */
  async applyLayout(plan: LayoutPlan, options?: AdminCallOptions): Promise<void> {
    const request = encode([...layoutFields(plan.change), [4, unsigned(plan.layoutVersion, "layoutVersion")]]);
    await this.#connection.call("change", "Cluster/ChangeLayout", request, options);
  }

  /** Pauses or resumes rebalancing. */
  async setPaused(paused: boolean, options?: AdminCallOptions): Promise<void> {
    await this.#connection.call("change", "Cluster/ChangeLayout", encode([[6, paused ? 1 : 0]]), options);
  }

  /** Starts a scrub on all nodes. Call it again with the result's `id` until it is `sound`. */
  async scrub(id = hexOf(crypto.getRandomValues(new Uint8Array(8))), options?: AdminCallOptions): Promise<ScrubStatus> {
    if (!/^[0-9a-f]{16}$/.test(id)) throw new AdminError("invalid", "a scrub id has 16 hex digits");
    const request = Uint8Array.of(SCRUB_ID_TAG, ...bytesOf(id));
    return scrubOf(id, await this.#connection.call("read", "Cluster/Scrub", request, options));
  }
}

function layoutFields({ drain = [], undrain = [], replication = 0, shareZones }: LayoutChange): Field[] {
  return [
    ...repeated(1, drain),
    ...repeated(2, undrain),
    [3, unsigned(replication, "replication")],
    [8, shareZones ? 1 : 0],
  ];
}

function repeated(field: number, values: readonly string[]): Field[] {
  return values.map((value) => [field, value]);
}

function requestId(): Field {
  return [1, crypto.getRandomValues(new Uint8Array(16))];
}

function text(value: unknown, name: string): string {
  if (typeof value !== "string") throw new AdminError("invalid", `${name} must be a string`);
  return value;
}

function unsigned(value: number, name: string): number {
  if (!Number.isSafeInteger(value) || value < 0)
    throw new AdminError("invalid", `${name} must be a non-negative integer`);
  return value;
}
