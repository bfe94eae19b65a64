/**
 * A stand-in for remote nodes, for tests only: speaks grpc-web, keeps objects in memory that all of one cluster's nodes
 * share, and misbehaves when told to. Importing it replaces `fetch` with an in-memory network on the virtual clock.
 */

import { preload } from "./inline.js";
import { sleep } from "./virtual-clock.js";

const LATENCY_MS = 1;
const PIECE_BYTES = 1 << 16;
/** By origin. */
const listening = new Map<string, NodeDouble>();
let nextPort = 10_000;

// The core compiles on another thread, which the virtual clock would not wait for.
await preload();

globalThis.fetch = async (input, init = {}) => {
  init.signal?.throwIfAborted();
  const url = new URL(String(input));
  const node = listening.get(url.origin);
  if (node === undefined) {
    throw fetchError("ECONNREFUSED", "connect");
  }
  return node.fetch(url.pathname, init);
};

/** The error of Node.js's fetch after a failed system call. */
export function fetchError(code: string, syscall: string): TypeError {
  return new TypeError("fetch failed", { cause: Object.assign(new Error(code), { code, syscall }) });
}

/** How a node answers requests for objects; one that hangs answers nothing else either. */
export type Mode =
  | "well" | "hangs" | "truncated" | "no-trailers" | "not-grpc" | "silent" | "breaks-off" | "flips-a-bit"
  | "unavailable" | "acts-then-breaks-off" | "slow" | "redirects" | "refused-by-proxy" | "knows-nobody" | "restarted";

interface Stored {
  readonly version: string;
  readonly contentType: string;
  readonly metadata: readonly Uint8Array[];
  readonly hash: Uint8Array;
  readonly body: Uint8Array;
  /** Unix milliseconds. */
  readonly modified: number;
  /** Brought by this upload: it is read in chunks. */
  readonly upload: Uint8Array | undefined;
}

interface Chunk {
  readonly hash: Uint8Array;
  readonly body: Uint8Array;
}

/** A request as the node saw it. */
export interface Seen {
  readonly method: string;
  readonly fields: Fields;
  readonly headers: Record<string, string>;
}

type Fields = Map<number, (Uint8Array | number)[]>;

/** The puts in a Put or PutMany request. */
export function putsIn({ method, fields }: Seen): { key: string; op: Uint8Array; retry: boolean }[] {
  const items = method === "PutMany" ? (fields.get(1) ?? []).map((item) => decode(item as Uint8Array)) : method === "Put" ? [fields] : [];
  return items.map((item) => ({ key: text(item, 2), op: item.get(3)?.[0] as Uint8Array, retry: item.get(8)?.[0] === 1 }));
}

/** A cluster of nodes. */
export class PeerDouble {
  readonly nodes: NodeDouble[] = [];
  readonly objects = new Map<string, Stored>();
  /** By their ids in hex. */
  readonly uploads = new Map<string, Map<number, Chunk>>();
  writes = 0;
  featureLevel = 2;

  /** Starts `count` nodes. */
  static async start(count: number): Promise<PeerDouble> {
    const cluster = new PeerDouble();
    for (let index = 0; index < count; index += 1) {
      cluster.nodes.push(new NodeDouble(cluster, index));
    }
    return cluster;
  }

  /** Their addresses. */
  get urls(): string[] {
    return this.nodes.map((node) => node.url);
  }

  /** Stops all. */
  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.stop()));
  }
}

/** One node. */
export class NodeDouble {
  mode: Mode = "well";
  readonly seen: Seen[] = [];
  /** How far its clock is ahead. */
  aheadMs = 0;
  /** Requests whose connection the client closed before an answer. */
  aborted = 0;
  readonly url = `http://127.0.0.1:${nextPort++}`;
  readonly #cluster: PeerDouble;
  readonly #index: number;
  /** Each fails one unanswered request. */
  readonly #open = new Set<(error: unknown) => void>();

  constructor(cluster: PeerDouble, index: number) {
    this.#cluster = cluster;
    this.#index = index;
    listening.set(this.url, this);
  }

  async stop(): Promise<void> {
    listening.delete(this.url);
    this.breakOff();
  }

  /** Ends all connections, as a network does that is gone. */
  breakOff(): void {
    for (const fail of this.#open) {
      fail(fetchError("ECONNRESET", "read"));
    }
  }

  fetch(path: string, init: RequestInit): Promise<Response> {
    let fail: (error: unknown) => void;
    let arrival: ReturnType<typeof setTimeout>;
    const abort = (): void => {
      this.aborted += 1;
      fail(init.signal?.reason);
    };
    return new Promise<Response>((resolve, reject) => {
      fail = reject;
      this.#open.add(fail);
      init.signal?.addEventListener("abort", abort);
      arrival = setTimeout(() => this.#serve(path, init).then(resolve, reject), LATENCY_MS);
    }).finally(() => {
      clearTimeout(arrival);
      this.#open.delete(fail);
      init.signal?.removeEventListener("abort", abort);
    });
  }

  async #serve(path: string, init: RequestInit): Promise<Response> {
    if (this.mode === "hangs") {
      return new Promise(() => undefined);
    }
    const method = path.replace(/^.*\.(Objects|Cluster)\/|^.*\.(?=(Chunks|Folders)\/)/, "");
    if (method === "Topology") {
      return this.mode === "knows-nobody"
        ? this.#fail({ status: 14, code: "unavailable", message: "this node has no layout yet" })
        : this.#answer(this.#topology());
    }
    const headers = Object.fromEntries(new Headers(init.headers));
    const framed = new Blob([Buffer.from(headers["x-holdfast-body-prefix"] ?? "", "base64"), init.body as Blob]);
    const fields = decode(new Uint8Array(await framed.arrayBuffer(), 5));
    this.seen.push({ method, fields, headers });
    return this.#misbehave(() => this.#handle(method, fields));
  }

  async #misbehave(handle: () => Uint8Array | Failure): Promise<Response> {
    switch (this.mode) {
      case "silent":
        return new Promise(() => undefined);
      case "breaks-off":
        throw fetchError("ECONNRESET", "read");
      case "acts-then-breaks-off":
        handle();
        throw fetchError("ECONNRESET", "read");
      case "slow":
        await sleep(100);
        break;
      case "refused-by-proxy":
        return grpcResponse("", { "grpc-status": "16", "grpc-message": "log in" });
      case "redirects":
        return Response.redirect(`${this.url}/elsewhere`, 307);
      case "unavailable":
        return this.#fail({ status: 14, code: "unavailable", message: "too few nodes answer" });
      case "not-grpc":
        return new Response("<p>a captive portal</p>", { headers: { "content-type": "text/html" } });
    }
    const answer = handle();
    return answer instanceof Uint8Array ? this.#answer(answer) : this.#fail(answer);
  }

  #answer(message: Uint8Array): Response {
    const trailers = frame(0x80, new TextEncoder().encode("grpc-status:0\r\n"));
    let data = Buffer.concat([frame(0, message), ...(this.mode === "no-trailers" ? [] : [trailers])]);
    if (this.mode === "truncated") {
      data = data.subarray(0, 5 + message.length - 1);
    }
    if (this.mode === "flips-a-bit") {
      const last = 5 + message.length - 1;
      data[last] = (data[last] ?? 0) ^ 1;
    }
    return grpcResponse(data);
  }

  #fail(failure: Failure): Response {
    const detail = Buffer.concat([
      bytes(1, failure.code), bytes(2, failure.message), failure.currentVersion ? bytes(3, failure.currentVersion) : Buffer.alloc(0),
    ]);
    const status = Buffer.concat([number(1, failure.status), bytes(3, bytes(2, detail))]);
    return grpcResponse("", {
      "grpc-status": String(failure.status),
      "grpc-message": encodeURIComponent(failure.message),
      "grpc-status-details-bin": status.toString("base64").replace(/=+$/, ""),
    });
  }

  #status(): Uint8Array {
    const well = this.#cluster.nodes.filter((node) => node.mode === "well").length;
    const all = this.#cluster.nodes.length;
    const nodes = this.#cluster.nodes.map((node, index) => bytes(7, Buffer.concat([
      bytes(1, idOf(index)), bytes(2, node.url), bytes(3, `zone-${index + 1}`), number(4, 1), number(5, node.mode === "well" ? 1 : 0),
      number(6, 1), bytes(7, "0.1.0"), number(8, 1024), number(9, Math.round(1024 / all)),
    ])));
    const counts = Buffer.concat([number(1, 1024), number(2, well === all ? 1024 : 0), number(3, well === all ? 0 : 1024)]);
    return Buffer.concat([bytes(1, "test"), bytes(2, idOf(this.#index)), bytes(3, "0.1.0"), number(5, 1), number(6, 1), ...nodes, bytes(8, counts)]);
  }

  #topology(): Uint8Array {
    const nodes = this.#cluster.nodes.map((node, index) =>
      bytes(5, Buffer.concat([bytes(1, idOf(index)), bytes(2, node.url), number(4, 1)])));
    const replicas = this.#cluster.nodes.map((_, index) => Buffer.from([0, index]));
    const placement = Buffer.concat(Array.from({ length: 1024 }, () => Buffer.concat(replicas)));
    return Buffer.concat([
      bytes(1, "test"), number(2, 1), number(3, this.#cluster.nodes.length), number(4, 1024), ...nodes, bytes(6, placement),
      number(7, Date.now() + this.aheadMs), number(8, this.#cluster.featureLevel),
    ]);
  }

  #handle(method: string, fields: Fields): Uint8Array | Failure {
    const { objects } = this.#cluster;
    const key = text(fields, 2);
    const found = objects.get(key);
    switch (method) {
      case "Put":
        return this.#put(fields);
      case "Get":
        if (found?.upload !== undefined) {
          return Buffer.concat([bytes(1, info(key, found)), bytes(4, found.upload)]);
        }
        return found ? Buffer.concat([bytes(1, info(key, found)), bytes(15, found.body)]) : NOT_FOUND;
      case "Head":
        return found ? Buffer.concat([bytes(1, info(key, found)), ...this.#cluster.nodes.map((_, index) => bytes(2, idOf(index)))]) : NOT_FOUND;
      case "Delete":
        return objects.delete(key) ? number(1, 1) : new Uint8Array();
      case "Copy": {
        const source = objects.get(text(fields, 11));
        if (source === undefined) {
          return NOT_FOUND;
        }
        const version = text(fields, 12);
        return version === "" || version === source.version
          ? this.#put(new Map([...fields, [5, [Buffer.from(source.contentType)]], [7, [source.hash]], [15, [source.body]]]))
          : { status: 9, code: "condition-failed", message: "another version" };
      }
      case "Rename": {
        const copied = this.#handle("Copy", fields);
        if (copied instanceof Uint8Array) {
          objects.delete(text(fields, 11));
        }
        return copied;
      }
      case "List": {
        const keys = [...objects.keys()].filter((name) => name.startsWith(text(fields, 2))).sort();
        return Buffer.concat(keys.map((name) => bytes(1, info(name, objects.get(name)!))));
      }
      case "Chunks/Begin":
        return this.#failedCondition(fields) ?? new Uint8Array();
      case "Chunks/Write":
      case "Chunks/List":
      case "Chunks/Complete":
      case "Chunks/Abort":
      case "Chunks/Read":
        return this.#chunks(method, fields);
      case "Status":
        return this.#status();
      case "Folders/Unshare":
        return number(2, 0);
      case "Outcome":
        return Buffer.concat([number(1, 1), bytes(2, "1-1-1-a")]);
      case "PutMany":
        return this.#each(fields, (item) => {
          const answer = this.#put(item);
          return answer instanceof Uint8Array ? answer : bytes(2, detailOf(answer));
        });
      case "GetMany":
        return this.#each(fields, (item) => {
          const answer = this.#handle("Get", item);
          return answer instanceof Uint8Array ? bytes(1, answer) : bytes(2, detailOf(answer));
        });
      default:
        return { status: 12, code: "invalid", message: "no such method" };
    }
  }

  /** Objects here have two chunks: the hash of the one proves the other. */
  #chunks(method: string, fields: Fields): Uint8Array | Failure {
    const { objects, uploads } = this.#cluster;
    const id = Buffer.from(fields.get(3)?.[0] as Uint8Array).toString("hex");
    const chunks = uploads.get(id) ?? new Map<number, Chunk>();
    const index = (at: number): number => Number(fields.get(at)?.[0] ?? 0);
    switch (method) {
      case "Chunks/Write":
        if ([...objects.values()].some(({ upload: its }) => Buffer.from(its ?? []).toString("hex") === id)) {
          return { status: 3, code: "invalid", message: "the upload is complete: begin another" };
        }
        uploads.set(id, chunks.set(index(4), { hash: fields.get(5)?.[0] as Uint8Array, body: fields.get(15)?.[0] as Uint8Array }));
        return new Uint8Array();
      case "Chunks/List":
        return Buffer.concat([...chunks.keys()].map((at) => bytes(1, Buffer.concat([number(1, at), number(2, 1)]))));
      case "Chunks/Abort":
        uploads.delete(id);
        return new Uint8Array();
      case "Chunks/Read": {
        const chunk = chunks.get(index(6));
        const other = chunks.get(1 - index(6));
        return chunk && other ? Buffer.concat([bytes(1, other.hash), bytes(15, chunk.body)]) : NOT_FOUND;
      }
      default: {
        const upload = fields.get(11)?.[0] as Uint8Array;
        const parts = uploads.get(Buffer.from(upload).toString("hex")) ?? new Map<number, Chunk>();
        const body = Buffer.concat([...parts].sort(([a], [b]) => a - b).map(([, chunk]) => chunk.body));
        if (body.length !== index(12)) {
          return { status: 3, code: "invalid", message: "the upload is not complete" };
        }
        const isSame = (one: Uint8Array | undefined, other: Uint8Array): boolean => one !== undefined && Buffer.compare(one, other) === 0;
        const before = [...this.#cluster.objects.values()].find((object) => isSame(object.upload, upload));
        if (before !== undefined && !isSame(fields.get(7)?.[0] as Uint8Array, before.hash)) {
          return { status: 3, code: "checksum-mismatch", message: "the uploaded data does not match the given hash" };
        }
        fields.set(15, [body]);
        return this.#put(fields, upload);
      }
    }
  }

  #each(fields: Fields, one: (item: Fields) => Uint8Array): Uint8Array {
    return Buffer.concat((fields.get(1) ?? []).map((item) => bytes(1, one(decode(item as Uint8Array)))));
  }

  #failedCondition(fields: Fields): Failure | undefined {
    const condition = fields.get(4)?.[0];
    if (!(condition instanceof Uint8Array)) {
      return undefined;
    }
    const [wanted, current] = [decode(condition), this.#cluster.objects.get(text(fields, 2))?.version];
    const kind = wanted.get(1)?.[0];
    const holds = kind === 1 ? current === undefined : kind === 2 ? current !== undefined : current === text(wanted, 2);
    return holds ? undefined : { status: 9, code: "condition-failed", message: "precondition failed", currentVersion: current };
  }

  #put(fields: Fields, upload?: Uint8Array): Uint8Array | Failure {
    if (this.mode === "restarted") {
      return { status: 2, code: "outcome-unknown", message: "the request was meant for an earlier process" };
    }
    const key = text(fields, 2);
    const { objects } = this.#cluster;
    const failure = this.#failedCondition(fields);
    if (failure !== undefined) {
      return failure;
    }
    this.#cluster.writes += 1;
    const stored: Stored = {
      version: `1-1-${this.#cluster.writes.toString(16)}-a`,
      contentType: text(fields, 5) || "application/octet-stream",
      metadata: (fields.get(6) ?? []) as Uint8Array[],
      hash: fields.get(7)?.[0] as Uint8Array,
      body: (fields.get(15)?.[0] as Uint8Array | undefined) ?? new Uint8Array(),
      modified: Date.now(),
      upload,
    };
    objects.set(key, stored);
    return bytes(1, info(key, stored));
  }
}

/** The body arrives in pieces, as from a socket. */
function grpcResponse(body: BlobPart, headers: Record<string, string> = {}): Response {
  const whole = new Blob([body]);
  // Node.js streams each part of a Blob in a later turn of the event loop, and the virtual clock would jump meanwhile.
  const stream = new ReadableStream({
    async start(controller) {
      const all = new Uint8Array(await whole.arrayBuffer());
      for (let at = 0; at < all.length; at += PIECE_BYTES) controller.enqueue(all.slice(at, at + PIECE_BYTES));
      controller.close();
    },
  });
  return new Response(stream, { headers: { "content-type": "application/grpc-web+proto", ...headers } });
}

interface Failure {
  readonly status: number;
  readonly code: string;
  readonly message: string;
  readonly currentVersion?: string | undefined;
}

const NOT_FOUND: Failure = { status: 5, code: "not-found", message: "there is no such object" };

function detailOf(failure: Failure): Uint8Array {
  return Buffer.concat([bytes(1, failure.code), bytes(2, failure.message)]);
}

function idOf(index: number): string {
  return String(index + 1).padStart(32, "0");
}

function info(key: string, stored: Stored): Uint8Array {
  return Buffer.concat([
    bytes(1, key), bytes(2, stored.version), number(3, stored.body.length), bytes(4, stored.contentType),
    ...stored.metadata.map((entry) => bytes(5, entry)), bytes(6, stored.hash), number(7, stored.modified),
  ]);
}

function text(fields: Fields, field: number): string {
  const value = fields.get(field)?.[0];
  return value instanceof Uint8Array ? new TextDecoder().decode(value) : "";
}

function frame(flags: number, content: Uint8Array): Buffer {
  const header = Buffer.alloc(5);
  header.writeUInt8(flags, 0);
  header.writeUInt32BE(content.length, 1);
  return Buffer.concat([header, content]);
}

function varint(value: number): number[] {
  return value < 128 ? [value] : [(value % 128) + 128, ...varint(Math.floor(value / 128))];
}

function number(field: number, value: number): Buffer {
  return Buffer.from([...varint(field * 8), ...varint(value)]);
}

function bytes(field: number, value: Uint8Array | string): Buffer {
  const content = Buffer.from(value as string);
  return Buffer.concat([Buffer.from([...varint(field * 8 + 2), ...varint(content.length)]), content]);
}

function decode(message: Uint8Array): Fields {
  const fields: Fields = new Map();
  let at = 0;
  const next = (): number => {
    let value = 0;
    for (let scale = 1; ; scale *= 128) {
      const byte = message[at++] ?? 0;
      value += (byte & 127) * scale;
      if (byte < 128) {
        return value;
      }
    }
  };
  while (at < message.length) {
    const key = next();
    const value = next();
    const isBytes = (key & 7) === 2;
    fields.set(key >> 3, [...(fields.get(key >> 3) ?? []), isBytes ? message.subarray(at, at + value) : value]);
    at += isBytes ? value : 0;
  }
  return fields;
}
