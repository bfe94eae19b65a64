/** `update` and `setMetadata`: compare-and-swap loops. Only a failed condition is retried, since it alone proves a lost race. */

import type { Client } from "./client.js";
import { conditionOf, holds } from "./conditions.js";
import { Method } from "./core-host.js";
import { ConditionFailedError, errorOf, NotFoundError, TimeoutError } from "./errors.js";
import { backoffMs, type Limits, now, remaining, rest, signalsOf, within } from "./limits.js";
import { infoOf, readWhole, type WireInfo } from "./messages.js";
import { Mutation } from "./mutation.js";
import { PIECE_BYTES } from "./pieces.js";
import { PLACEHOLDER_HASH, PutHead } from "./put-head.js";
import { run } from "./run.js";
import type { BaseStore } from "./store.js";
import { STORED_HEADERS } from "./stored-headers.js";
import type { MetadataOptions, ObjectAttributes, ObjectInfo, PutBody, UpdateOptions, Updater } from "./types.js";
import { wrongType } from "./words.js";

/** The first pause is about one write on a local network. */
const [BACKOFF_MS_MIN, BACKOFF_MS_MAX] = [20, 1_000];
/** About 45 s of pauses. */
const ATTEMPTS_MAX = 64;

/** See {@link BaseStore.update}. */
export function update(
  store: Pick<BaseStore, "get" | "head" | "put">, key: string, updater: Updater, options: UpdateOptions, limits: Limits,
): Promise<ObjectInfo | null> {
  if (typeof updater !== "function") {
    throw wrongType("the updater", "a function", updater);
  }
  const condition = conditionOf(options);
  const late = (): Error => errorOf({ code: "timeout", message: "the updater did not finish in time: nothing was changed" }, { key });
  return untilSwapped(key, limits, async () => {
    const current = await store.get(key, remaining(limits))
      .catch((error: unknown) => (error instanceof NotFoundError ? null : Promise.reject(error)));
    const info = current?.info ?? null;
    const ifMatch = info?.version ?? null;
    const release = (): void => void current?.body?.cancel().catch(() => undefined);
    if (condition !== "" && !holds(condition, ifMatch)) {
      release();
      throw conflict(key, ifMatch);
    }
    let body: PutBody | undefined;
    try {
      body = await within(limits.deadline, signalsOf(limits), Promise.resolve(updater(current)), late);
      // An updater that blocks the thread finishes before the timer can fire.
      if (body !== undefined && now() >= limits.deadline) {
        throw late();
      }
      return body === undefined ? info : await store.put(key, body, { ...attributesOf(info, options), ifMatch, ...remaining(limits) });
    } catch (error) {
      if (body !== undefined) {
        return lostRace(error, key, ifMatch);
      }
      // A chunked body breaks off when it is overwritten, and the updater may have replaced that error.
      if (current?.bodyUsed === true && current.info.size > PIECE_BYTES && !(error instanceof TimeoutError)) {
        const currentVersion = (await store.head(key, remaining(limits)))?.version ?? null;
        if (currentVersion !== ifMatch) {
          return conflict(key, currentVersion);
        }
      }
      throw error;
    } finally {
      release();
    }
  });
}

/** See {@link BaseStore.setMetadata}. `head` rejects if there is no object. */
export function setMetadata(
  client: Client, bucket: string, key: string, head: () => Promise<ObjectInfo>, options: MetadataOptions, limits: Limits,
): Promise<ObjectInfo> {
  const condition = options.ifMatch === undefined ? "present" : conditionOf({ ifMatch: options.ifMatch });
  return untilSwapped(key, limits, async () => {
    const info = await head();
    if (!holds(condition, info.version)) {
      throw conflict(key, info.version);
    }
    const request = new PutHead(bucket, { ...attributesOf(info, options), key, body: "", ifMatch: info.version });
    return run(client, {
      path: "holdfast.v1.Metadata/Replace",
      bucket,
      key,
      mutation: new Mutation(),
      encode: (core, envelope) => request.encode(core, envelope, PLACEHOLDER_HASH, 0),
      read: (message) => infoOf(readWhole<{ info: WireInfo }>(client.handle, Method.Put, message).info),
    }, limits).catch((error: unknown) => lostRace(error, key, info.version));
  });
}

/** Repeats `attempt` while it returns, rather than throws, a failed condition. */
async function untilSwapped<T>(key: string, limits: Limits, attempt: () => Promise<T | ConditionFailedError>): Promise<T> {
  for (let attempts = 1; ; attempts += 1) {
    const result = await attempt();
    if (!(result instanceof ConditionFailedError)) {
      return result;
    }
    if (attempts === ATTEMPTS_MAX) {
      throw result;
    }
    const pauseMs = backoffMs(attempts - 1, BACKOFF_MS_MIN, BACKOFF_MS_MAX);
    if (now() + pauseMs >= limits.deadline) {
      const message = "other writers kept changing the object: nothing was changed";
      throw errorOf({ code: "timeout", message, requestId: result.requestId }, { key, cause: result });
    }
    await rest(pauseMs, limits);
  }
}

/** Returns the error if another writer has replaced `version`, and otherwise throws it. */
function lostRace(error: unknown, key: string, version: string | null): ConditionFailedError {
  if (error instanceof ConditionFailedError && error.key === key && error.currentVersion !== version) {
    return error;
  }
  throw error;
}

function conflict(key: string, currentVersion: string | null): ConditionFailedError {
  const message = currentVersion === null ? "there is no such object" : "the object has another version";
  return new ConditionFailedError({ code: "condition-failed", message, currentVersion }, { key });
}

function attributesOf(current: ObjectInfo | null, given: ObjectAttributes): ObjectAttributes {
  const names = ["contentType", "metadata", ...STORED_HEADERS.map(([option]) => option)] as const;
  return Object.fromEntries(names.map((name) => [name, given[name] ?? current?.[name]]));
}
