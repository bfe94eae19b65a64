/**
 * The grpc-web wire: frames and trailers. What is inside a message is the wasm core's business.
 *
 * A frame is one byte of flags (0x80: trailers; 0x01: compressed), four of length (big-endian), and that many bytes.
 */

import { concatenated } from "./buffers.js";
import type { TransportReply } from "./transport.js";

/** The flags and the length. */
export const FRAME_HEADER_BYTES = 5;
const TRAILERS_FLAG = 0x80;

/** Exactly this: with a parameter behind it a node answers 400 on HTTP/1.1, and other servers worse. */
export const CONTENT_TYPE = "application/grpc-web+proto";

/** A reply, taken apart. */
export interface GrpcReply {
  /** gRPC's status code; 0: it went well. */
  readonly status: number;
  /** The status's words. */
  readonly message: string;
  /** An encoded google.rpc.Status; empty: none. */
  readonly details: Uint8Array<ArrayBuffer>;
  /** The message; undefined: none came. */
  readonly body: Uint8Array<ArrayBuffer> | undefined;
}

/** What came is not a gRPC reply: cut off, or from something that does not speak grpc-web. */
export class NotAReplyError extends Error {
  override readonly name = "NotAReplyError";
  /** Set by the channel, if the response had one. */
  requestId: string | undefined;
}

/** Frames a message. Its first `prefixBytes(framed size)` bytes are returned as base64, the rest as the body. */
export function frame(parts: readonly Uint8Array[], prefixBytes: (framedBytes: number) => number): { prefix: string; body: Blob } {
  const length = parts.reduce((sum, part) => sum + part.byteLength, 0);
  const header = new Uint8Array(FRAME_HEADER_BYTES);
  new DataView(header.buffer).setUint32(1, length);
  const wanted = prefixBytes(FRAME_HEADER_BYTES + length);
  let prefix = "";
  const rest = [header, ...parts].map((part) => {
    const taken = part.subarray(0, wanted - prefix.length);
    prefix += String.fromCharCode(...taken);
    // Parts are the core's output or copies of the caller's bytes, never shared memory.
    return part.subarray(taken.byteLength) as Uint8Array<ArrayBuffer>;
  }).filter((part) => part.byteLength > 0);
  // Node.js writes each part of a Blob to the socket separately, and a batch has hundreds.
  return { prefix: btoa(prefix), body: new Blob(parts.length > 2 ? [concatenated(rest)] : rest) };
}

/** Whether a response with this content type can be a node's. */
export function isGrpcWeb(contentType: string | null): boolean {
  return /^application\/grpc-web(?!-text)/.test(contentType ?? "");
}

/** Takes a reply apart. Throws {@link NotAReplyError}. */
export function parseReply(reply: TransportReply): GrpcReply {
  if (reply.status !== 200) {
    throw new NotAReplyError(`HTTP status ${reply.status} instead of a gRPC reply`);
  }
  const contentType = reply.header("content-type") ?? "";
  if (!isGrpcWeb(contentType)) {
    throw new NotAReplyError(`content type ${JSON.stringify(contentType)} instead of ${CONTENT_TYPE}`);
  }
  // An error without a message comes as headers only.
  const early = reply.header("grpc-status");
  if (early !== null && reply.body.byteLength === 0) {
    return { ...statusOf(reply.header), body: undefined };
  }
  return parseFrames(reply.body);
}

/** Delivers a stream's messages as they arrive. Returns the rest, for {@link parseReply}: trailers, or a truncated frame. */
export async function readMessages(
  body: ReadableStream<Uint8Array>, onPiece: () => void, onMessage: (message: Uint8Array) => void,
): Promise<Uint8Array<ArrayBuffer>> {
  const reader = body.getReader();
  let pieces: Uint8Array[] = [];
  let missingBytes = 0;
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    onPiece();
    pieces.push(piece.value);
    missingBytes -= piece.value.byteLength;
    if (missingBytes > 0) {
      continue;
    }
    let rest = concatenated(pieces);
    for (let end = frameBytes(rest); end <= rest.byteLength; end = frameBytes(rest)) {
      if (rest[0] !== 0) {
        return rest;
      }
      onMessage(rest.subarray(FRAME_HEADER_BYTES, end));
      rest = rest.subarray(end);
    }
    pieces = [rest];
    missingBytes = frameBytes(rest) - rest.byteLength;
  }
  return concatenated(pieces);
}

/** The size of the first frame, or of its header while that is incomplete. */
export function frameBytes({ buffer, byteOffset, byteLength }: Uint8Array): number {
  return FRAME_HEADER_BYTES + (byteLength < FRAME_HEADER_BYTES ? 0 : new DataView(buffer, byteOffset).getUint32(1));
}

function parseFrames(bytes: Uint8Array<ArrayBuffer>): GrpcReply {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  let body: Uint8Array<ArrayBuffer> | undefined;
  let at = 0;
  while (at < bytes.byteLength) {
    const begin = at + FRAME_HEADER_BYTES;
    const end = begin <= bytes.byteLength ? begin + view.getUint32(at + 1) : Infinity;
    if (end > bytes.byteLength) {
      throw new NotAReplyError("the reply was truncated");
    }
    const flags = view.getUint8(at);
    const content = bytes.subarray(begin, end);
    if (flags === TRAILERS_FLAG) {
      return { ...statusOf(trailersOf(content)), body };
    }
    if (flags !== 0 || body !== undefined) {
      throw new NotAReplyError(flags === 0 ? "more than one message in a reply" : "unknown frame type");
    }
    body = content;
    at = end;
  }
  throw new NotAReplyError("the reply was truncated before its status");
}

type Lookup = (name: string) => string | null;

function trailersOf(content: Uint8Array<ArrayBuffer>): Lookup {
  const trailers = new Map<string, string>();
  for (const line of new TextDecoder().decode(content).split("\r\n")) {
    const colon = line.indexOf(":");
    if (colon > 0) {
      trailers.set(line.slice(0, colon).trim().toLowerCase(), line.slice(colon + 1).trim());
    }
  }
  return (name) => trailers.get(name) ?? null;
}

function statusOf(lookup: Lookup): Omit<GrpcReply, "body"> {
  const status = Number(lookup("grpc-status") ?? Number.NaN);
  if (!Number.isInteger(status)) {
    throw new NotAReplyError("a reply without grpc-status");
  }
  const message = percentDecode(lookup("grpc-message") ?? "");
  return { status, message, details: base64Decode(lookup("grpc-status-details-bin") ?? "") };
}

function percentDecode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** gRPC leaves the padding out. */
function base64Decode(text: string): Uint8Array<ArrayBuffer> {
  try {
    return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
  } catch {
    return new Uint8Array();
  }
}
