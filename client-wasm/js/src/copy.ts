/** `copy` and `rename`, which a node carries out. */

import type { Client } from "./client.js";
import { conditionOf, versionOf } from "./conditions.js";
import { Method } from "./core-host.js";
import { errorOf } from "./errors.js";
import { atLeast, type Limits } from "./limits.js";
import { infoOf, readWhole, type WireInfo } from "./messages.js";
import { Mutation } from "./mutation.js";
import { run } from "./run.js";
import type { CopyOptions, ObjectInfo } from "./types.js";
import { text } from "./words.js";

/** Nodes copy at least so fast. */
const COPIED_BYTES_PER_MS = 8_192;

/** A copy whose source's head has been read. */
export interface Copy {
  readonly method: "Copy" | "Rename";
  readonly bucket: string;
  readonly from: string;
  readonly source: ObjectInfo;
  readonly to: string;
}

export function copy(client: Client, { method, bucket, from, source, to }: Copy, options: CopyOptions, limits: Limits): Promise<ObjectInfo> {
  if (options.fromVersion === null) {
    throw errorOf({ code: "condition-failed", message: "fromVersion is null, but the object exists", currentVersion: source.version }, { key: from });
  }
  const fromVersion = versionOf(options.fromVersion ?? (method === "Rename" ? source.version : ""), "fromVersion");
  const condition = conditionOf(options);
  const toBucket = text(options.toBucket ?? bucket, "toBucket");
  const workMs = source.size / COPIED_BYTES_PER_MS;
  return run(client, {
    path: `holdfast.v1.Objects/${method}`,
    bucket: toBucket,
    key: to,
    source: from,
    mutation: new Mutation(),
    workMs,
    encode: (core, { op, retry, url, attempt }) => core.copyRequest(bucket, from, fromVersion, toBucket, to, op, condition, retry, url, attempt),
    read: (message) => infoOf(readWhole<{ info: WireInfo }>(client.handle, Method.Put, message).info),
  }, atLeast(limits, 4 * workMs));
}
