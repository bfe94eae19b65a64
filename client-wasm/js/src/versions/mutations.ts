/** The calls that change one key's versions. Each carries an op id, so it takes effect once however often it is sent. */

import { conditionOf } from "../conditions.js";
import { Mutation } from "../mutation.js";
import type { Operation } from "../operation.js";
import { encode, type Field, Message } from "../protobuf.js";
import { run } from "../run.js";
import type { ObjectInfo } from "../types.js";
import type { LockOptions, PurgeOptions, RestoreOptions, Retention, VersionInfo } from "../version-types.js";
import type { VersionCall } from "../versions.js";
import { check, record, shown } from "../words.js";
import { flagOf, unixMsOf, versionIdOf } from "./arguments.js";
import { objectIn, versionInfoOf } from "./version-info.js";

/** The fields that VersionRequest adds to DeleteRequest. */
const [VERSION_ID, BYPASS_GOVERNANCE, RETENTION, LEGAL_HOLD] = [16, 18, 19, 20];

interface Request<T> extends Pick<Operation<T>, "key" | "read" | "unchanged"> {
  readonly fields: readonly Field[];
  /** A result of `conditionOf`. */
  readonly condition?: string;
}

export function restore(call: VersionCall<RestoreOptions>, key: string, versionId: string): Promise<ObjectInfo> {
  return mutate(call, "Restore", {
    key,
    fields: [[VERSION_ID, versionIdOf(versionId)]],
    condition: conditionOf(call.options),
    read: (reply) => objectIn(call.client.handle, reply),
  });
}

export function undelete(call: VersionCall, key: string): Promise<ObjectInfo> {
  return mutate(call, "Undelete", { key, fields: [], read: (reply) => objectIn(call.client.handle, reply) });
}

export async function purgeVersion(call: VersionCall<PurgeOptions>, key: string, versionId: string): Promise<void> {
  await purge(call, key, [[VERSION_ID, versionIdOf(versionId)]]);
}

export function purgeKey(call: VersionCall<PurgeOptions>, key: string): Promise<number> {
  return purge(call, key, []);
}

/** Fails with `condition-failed` if the key has an object. */
export function purgeDeleted(call: VersionCall<PurgeOptions>, key: string): Promise<number> {
  return purge(call, key, [], "absent");
}

export function setLock(call: VersionCall<LockOptions>, key: string): Promise<VersionInfo> {
  const { versionId, retention, legalHold } = call.options;
  check(retention !== undefined || legalHold !== undefined, "setLock needs retention or legalHold");
  const fields = [bypassOf(call.options)];
  if (versionId !== undefined) {
    fields.push([VERSION_ID, versionIdOf(versionId)]);
  }
  if (retention !== undefined) {
    fields.push([RETENTION, encode(retention === null ? [] : retentionFields(retention))]);
  }
  if (legalHold !== undefined) {
    fields.push([LEGAL_HOLD, flagOf(legalHold, "legalHold")]);
  }
  return mutate(call, "SetLock", { key, fields, read: (reply) => versionInfoOf(call.client.handle, reply) });
}

function purge(call: VersionCall<PurgeOptions>, key: string, fields: readonly Field[], condition = ""): Promise<number> {
  return mutate(call, "Purge", {
    key,
    fields: [...fields, bypassOf(call.options)],
    condition,
    read: (reply) => new Message(reply).number(1),
    unchanged: (removed) => removed === 0,
  });
}

function bypassOf({ bypassGovernance }: PurgeOptions): Field {
  return [BYPASS_GOVERNANCE, flagOf(bypassGovernance, "bypassGovernance")];
}

function retentionFields(retention: Retention): Field[] {
  const { mode, until } = record(retention, "the retention");
  // An empty mode would remove the retention.
  check(mode === "governance" || mode === "compliance", `the retention's mode must be "governance" or "compliance", not ${shown(mode)}`);
  return [[1, mode], [2, unixMsOf(until, "the retention's until")]];
}

function mutate<T>({ client, bucket, limits }: VersionCall, method: string, { fields, condition = "", ...request }: Request<T>): Promise<T> {
  const appended = encode(fields);
  return run(client, {
    ...request,
    path: `holdfast.v1.Versions/${method}`,
    bucket,
    mutation: new Mutation(),
    encode: (core, { op, retry, url, attempt }) => [core.deleteRequest(bucket, request.key, op, condition, retry, url, attempt), appended],
  }, limits);
}
