/** The RPCs for buckets. Changes are idempotent by their request id, so they are hedged and retried like reads. */

import type { BucketChange, BucketInfo, BucketResult } from "./access-types.js";
import type { Client } from "./client.js";
import { CancelledError, errorOf, StoreError } from "./errors.js";
import { isDenial } from "./failure.js";
import { hexOf } from "./hex.js";
import type { Limits } from "./limits.js";
import { encode, type Field, Message } from "./protobuf.js";
import { run } from "./run.js";
import { text } from "./words.js";

/** A node answers a change once all cached settings have expired, after about a second. */
const CHANGE_WORK_MS = 1_500;

export function listBuckets(client: Client, limits: Limits): Promise<BucketInfo[]> {
  return run(client, {
    path: "holdfast.v1.Access/ListBuckets",
    bucket: "",
    key: "",
    encode: () => [],
    read: (message) => bucketsIn(new Message(message)),
  }, limits);
}

export async function putBucket(client: Client, name: string, config: string, createOnly: boolean, limits: Limits): Promise<BucketResult> {
  const reply = await change(client, "PutBucket", name, createOnly ? [[3, config], [4, 1]] : [[3, config]], limits);
  const result: BucketChange = { changes: reply.texts(1), warnings: reply.texts(2) };
  return result as BucketResult;
}

export async function deleteBucket(client: Client, name: string, limits: Limits): Promise<void> {
  await change(client, "DeleteBucket", name, [], limits);
}

function bucketsIn(reply: Message): BucketInfo[] {
  const standbys = new Set(reply.texts(2));
  return reply.repeated(1).map(bucketOf).map((bucket) => (standbys.has(bucket.name) ? { ...bucket, standby: true } : bucket));
}

function bucketOf(bytes: Uint8Array): BucketInfo {
  const bucket = new Message(bytes);
  const createdMs = bucket.number(3);
  return { name: bucket.text(1), config: bucket.text(2), created: createdMs === 0 ? null : new Date(createdMs) };
}

async function change(client: Client, method: string, name: string, fields: readonly Field[], limits: Limits): Promise<Message> {
  const id = crypto.getRandomValues(new Uint8Array(16));
  const request = encode([[1, id], [2, text(name, "the bucket")], ...fields]);
  await client.load(limits);
  await client.discovery.ready(limits);
  let attemptsInDoubt = 0;
  try {
    return await run(client, {
      path: `holdfast.v1.Access/${method}`,
      bucket: "",
      key: "",
      workMs: CHANGE_WORK_MS,
      encode() {
        attemptsInDoubt += 1;
        return request;
      },
      onNoEffect() {
        attemptsInDoubt -= 1;
      },
      read: (message) => new Message(message),
    }, limits);
  } catch (cause) {
    if (attemptsInDoubt > 0 && cause instanceof StoreError && leavesDoubt(cause)) {
      const { attempts, requestId } = cause;
      const message = `the change may or may not have taken effect: check buckets.list() (${cause.message})`;
      throw errorOf({ code: "outcome-unknown", message, requestId }, { cause, attempts, operation: hexOf(id) });
    }
    throw cause;
  }
}

/** Other errors are a node's verdict on the change itself, which holds for every attempt. A proxy's error has a cause. */
function leavesDoubt(error: StoreError): boolean {
  const { code, retryable, cause } = error;
  return retryable || isDenial(code) || code === "internal" || cause !== undefined || error instanceof CancelledError;
}
