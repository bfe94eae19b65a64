/** Answers, read by the core through its scratch, as the values that applications get. */

import { type Core, type CoreHandle, isCoreLoaded, Method, parse } from "./core-host.js";
import type { Fault } from "./errors.js";
import { decodeFault, decodeHead, decodeList } from "./first-replies.js";
import { encode } from "./protobuf.js";
import { headerFieldsOf } from "./stored-headers.js";
import type { ObjectInfo, RecordedAttributes, StoredHeaders } from "./types.js";

/** An ObjectInfo as the core writes it. */
export interface WireInfo extends Omit<ObjectInfo, "modified" | keyof StoredHeaders | keyof RecordedAttributes> {
  readonly attributes?: RecordedAttributes;
  /** Stored HTTP headers by lower-case name, if there are any. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Unix milliseconds. */
  readonly modified: number;
}

/** A GetResponse as the core writes it. The body lies at `bodyAt` in what was read. */
export interface WireGot {
  readonly info: WireInfo;
  readonly notModified: boolean;
  /** In hex; not empty: the body comes in chunks, by this name. */
  readonly upload: string;
  readonly bodyAt: number;
}

/** A HeadResponse as the core writes it. */
export interface WireHead {
  readonly info: WireInfo;
  readonly replicas: string[];
}

/** A ListResponse as the core writes it. */
export interface WireList {
  readonly objects: readonly WireInfo[];
  readonly prefixes: readonly string[];
  readonly token: string;
}

/** One result of many: what it should be, or an error. */
export type WireResult<T> = T | { readonly error: Fault };

/** An object's info, for applications. */
export function infoOf({ headers, attributes, ...wire }: WireInfo): ObjectInfo {
  return { ...attributes, ...wire, ...(headers && headerFieldsOf(headers)), modified: new Date(wire.modified) };
}

/** Reads an answer that fits into the scratch: all but the ones below. */
export function readWhole<T>(handle: CoreHandle, method: Method, message: Uint8Array): T {
  return parse<T>(handle.use((core) => core.read(method, fillWhole(handle, core, message), false)));
}

/** Reads a HeadResponse, also before the core is loaded. */
export function readHead(handle: CoreHandle, message: Uint8Array): WireHead {
  return isCoreLoaded() ? readWhole(handle, Method.Head, message) : decodeHead(message);
}

/** Reads a google.rpc.Status, also before the core is loaded. Undefined: it is not from a node. */
export function readFault(handle: CoreHandle, status: Uint8Array): Fault | undefined {
  if (!isCoreLoaded()) {
    return decodeFault(status);
  }
  const json = handle.use((core) => core.statusError(status));
  return json === "" ? undefined : parse(json);
}

/** Reads a listing's page, however long, also before the core is loaded. */
export function readList(handle: CoreHandle, message: Uint8Array): WireList {
  if (!isCoreLoaded()) {
    return decodeList(message);
  }
  const objects: WireInfo[] = [];
  const prefixes: string[] = [];
  let token = "";
  readWindows<WireList>(handle, Method.List, message, (window) => {
    objects.push(...window.objects);
    prefixes.push(...window.prefixes);
    token = window.token || token;
  });
  return { objects, prefixes, token };
}

/** Reads the results of PutMany. */
export function readPutMany(handle: CoreHandle, message: Uint8Array): WireResult<{ readonly info: WireInfo }>[] {
  const results: WireResult<{ readonly info: WireInfo }>[] = [];
  readWindows<{ results: WireResult<{ info: WireInfo }>[] }>(handle, Method.PutMany, message, (window) => {
    results.push(...window.results);
  });
  return results;
}

function fillWhole(handle: CoreHandle, core: Core, message: Uint8Array): number {
  // The core refuses what is longer than its scratch.
  return handle.fill(core, message) === message.byteLength ? message.byteLength : Number.MAX_SAFE_INTEGER;
}

/** Reads a message window by window: each begins where the one before stopped understanding. */
export function readWindows<T extends object>(
  handle: CoreHandle,
  method: Method,
  message: Uint8Array,
  onWindow: (window: T, at: number) => void,
): void {
  let at = 0;
  do {
    const rest = message.subarray(at);
    const window = parse<T & { next: number }>(handle.use((core) => {
      const length = handle.fill(core, rest);
      return core.read(method, length, length < rest.byteLength);
    }));
    onWindow(window, at);
    at += window.next;
  } while (at < message.byteLength);
}

/** The fault in an ErrorDetail that is a field of a reply. */
export function readDetail(handle: CoreHandle, detail: Uint8Array = new Uint8Array()): Fault {
  // The core reads an ErrorDetail only as google.rpc.Status.details, in a google.protobuf.Any.
  return readFault(handle, encode([[3, encode([[2, detail]])]])) ?? { code: "internal", message: "the node gave no reason" };
}
