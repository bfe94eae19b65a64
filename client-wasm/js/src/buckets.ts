/** Bucket administration. Changes are idempotent by their request id, so they are hedged and retried like reads. */

import type { BucketChange, BucketConfig, BucketInfo, BucketResult, Buckets } from "./access-types.js";
import type { Client } from "./client.js";
import { CancelledError, errorOf, StoreError } from "./errors.js";
import { isDenial } from "./failure.js";
import { hexOf } from "./hex.js";
import type { Limits } from "./limits.js";
import { warnOfUnknown } from "./option-names.js";
import { encode, type Field, Message } from "./protobuf.js";
import { run } from "./run.js";
import type { CallOptions } from "./types.js";
import { record, text } from "./words.js";

/** A node answers a change once all cached settings have expired, after about a second. */
const CHANGE_WORK_MS = 1_500;

/** The value of `store.buckets`. It has no private fields, so it works through a Proxy. */
export function bucketsOf(client: Client, limitsFor: (options: CallOptions) => Limits): Buckets {
  const limits = (options: CallOptions = {}): Limits => {
    warnOfUnknown("buckets", options);
    return limitsFor(options);
  };
  const put = async (name: string, fields: readonly Field[], options?: CallOptions): Promise<BucketResult> => {
    const reply = await change(client, "PutBucket", name, fields, limits(options));
    const result: BucketChange = { changes: reply.texts(1), warnings: reply.texts(2) };
    return result as BucketResult;
  };
  return {
    list: async (options) => run(client, {
      path: "holdfast.v1.Access/ListBuckets",
      bucket: "",
      key: "",
      encode: () => [],
      read: (message) => new Message(message).repeated(1).map(bucketOf),
    }, limits(options)),
    create: async (name, config = "", options) => put(name, [[3, configText(config)], [4, 1]], options),
    configure: async (name, config, options) => put(name, [[3, configText(config)]], options),
    delete: async (name, options) => {
      await change(client, "DeleteBucket", name, [], limits(options));
    },
  };
}

function bucketOf(bytes: Uint8Array): BucketInfo {
  const bucket = new Message(bytes);
  const createdMs = bucket.number(3);
  return { name: bucket.text(1), config: bucket.text(2), created: createdMs === 0 ? null : new Date(createdMs) };
}

/** Unknown names are passed on for the node to refuse: dropping a misspelt limit would widen access. */
function configText(config: BucketConfig | string): string {
  if (typeof config !== "object" || config === null) {
    return text(config, "a config that is not an object");
  }
  const { allow } = config;
  return JSON.stringify({ ...snakeCased(config), allow: Array.isArray(allow) ? allow.map(snakeCased) : allow }, (name, value: unknown) => {
    // JSON would turn NaN into null, and drop a claim whose value is undefined.
    if (Number.isNaN(value) || (name === "claims" && Object.values(record(value ?? {}, "the claims")).includes(undefined))) {
      throw errorOf({ code: "invalid", message: `the config's ${name} has an undefined or NaN value` });
    }
    return value;
  });
}

function snakeCased(settings: object): object {
  return Object.fromEntries(Object.entries(record(settings, "a config or rule")).map(([name, value]) => [name.replace(/[A-Z]/g, "_$&").toLowerCase(), value]));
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
