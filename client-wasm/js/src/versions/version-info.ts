/** Decodes the message VersionInfo. */

import { type CoreHandle, Method } from "../core-host.js";
import { infoOf, readWhole, type WireInfo } from "../messages.js";
import { Message } from "../protobuf.js";
import type { ObjectInfo } from "../types.js";
import type { Retention, VersionInfo, VersionState } from "../version-types.js";

export function versionInfoOf(handle: CoreHandle, bytes: Uint8Array): VersionInfo {
  const message = new Message(bytes);
  const state: VersionState = {
    versionId: message.text(2),
    current: message.number(3) === 1,
    retention: retentionOf(nested(message, 5)),
    legalHold: message.number(6) === 1,
    lost: message.number(7) === 1,
  };
  const isMarker = message.number(4) === 1;
  if (!isMarker && !state.lost) {
    return { ...objectIn(handle, bytes), ...state, deleteMarker: false };
  }
  // The core refuses an ObjectInfo without a hash.
  const info = nested(message, 1);
  const known = { key: info.text(1), version: info.text(2), modified: new Date(info.number(7)), ...state };
  return isMarker ? { ...known, deleteMarker: true } : { ...known, size: 0, hash: "", contentType: "", metadata: {}, deleteMarker: false };
}

/** The ObjectInfo in field 1 of a PutResponse or VersionInfo. */
export function objectIn(handle: CoreHandle, message: Uint8Array): ObjectInfo {
  return infoOf(readWhole<{ info: WireInfo }>(handle, Method.Put, message).info);
}

function retentionOf(retention: Message): Retention | undefined {
  const mode = retention.text(1) as Retention["mode"] | "";
  return mode === "" ? undefined : { mode, until: new Date(retention.number(2)) };
}

function nested(message: Message, field: number): Message {
  return new Message(message.repeated(field).at(-1) ?? new Uint8Array());
}
