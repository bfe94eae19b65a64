/** Decodes the replies that arrive before the wasm core, exactly as the core does. first-replies.spec.ts compares the two. */

import type { ErrorCode, Fault } from "./errors.js";
import { NotAReplyError } from "./grpc-web.js";
import { hexOf } from "./hex.js";
import type { WireHead, WireInfo, WireList } from "./messages.js";
import { Message } from "./protobuf.js";

const HASH_BYTES = 32;
/** Those with which a node can refuse a first read or a watch. Any other counts as `internal`. */
const CODES: readonly ErrorCode[] = [
  "not-found", "invalid", "too-large", "unavailable", "timeout", "overloaded", "disk-full", "integrity", "unauthenticated", "forbidden", "quota-exceeded",
];

export function decodeList(bytes: Uint8Array): WireList {
  const page = new Message(bytes);
  return { objects: page.repeated(1).map(decodeInfo), prefixes: page.texts(2), token: page.text(3) };
}

export function decodeHead(bytes: Uint8Array): WireHead {
  const head = new Message(bytes);
  return { info: decodeInfo(head.repeated(1).at(-1)), replicas: head.texts(2) };
}

/** The error in a google.rpc.Status. */
export function decodeFault(status: Uint8Array): Fault | undefined {
  const [bytes] = new Message(status).repeated(3).flatMap((any) => new Message(any).repeated(2));
  const detail = bytes && new Message(bytes);
  const code = CODES.find((known) => known === detail?.text(1)) ?? "internal";
  return detail && { code, message: detail.text(2), ...(code === "too-large" && { limit: detail.number(5) }) };
}

function decodeInfo(bytes: Uint8Array = new Uint8Array()): WireInfo {
  const info = new Message(bytes);
  const hash = info.repeated(6).at(-1);
  if (hash?.byteLength !== HASH_BYTES) {
    throw new NotAReplyError("an object without its hash");
  }
  const [metadata = {}, headers, attributes] = [5, 8, 9].map((field) => decodeMap(info.repeated(field)));
  return {
    key: info.text(1),
    version: info.text(2),
    size: info.number(3),
    contentType: info.text(4),
    metadata,
    hash: hexOf(hash),
    modified: info.number(7),
    ...(headers && { headers }),
    ...(attributes && { attributes }),
  };
}

function decodeMap(entries: readonly Uint8Array[]): Record<string, string> | undefined {
  const pairs = entries.map((bytes) => new Message(bytes)).map((entry) => [entry.text(1), entry.text(2)]);
  return pairs.length === 0 ? undefined : Object.fromEntries(pairs);
}
