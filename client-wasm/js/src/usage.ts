/** The Usage.Get RPC. */

import type { PrefixUsage, Quota } from "./access-types.js";
import { type Operation, plainRead } from "./operation.js";
import { encode, Message } from "./protobuf.js";
import { text } from "./words.js";

/** Any node answers it. */
export function usageRequest(bucket: string, prefix: string): Omit<Operation<PrefixUsage>, "bucket"> {
  const request = encode([[1, bucket], [2, text(prefix, "the prefix")]]);
  return { path: "holdfast.v1.Usage/Get", key: "", ...plainRead(request), read: (message) => usageOf(new Message(message)) };
}

function usageOf(usage: Message): PrefixUsage {
  const quotas = usage.repeated(5).map((bytes) => quotaOf(new Message(bytes)));
  const [quota] = [...quotas].sort((a, b) => (a.limit - a.used) - (b.limit - b.used));
  return {
    objects: usage.number(1),
    bytes: usage.number(2),
    chargedBytes: usage.number(3),
    uploadBytes: usage.number(4),
    versions: usage.number(8),
    versionBytes: usage.number(9),
    quota,
    quotas,
    maxSize: usage.optionalNumber(6),
    types: usage.texts(7),
  };
}

function quotaOf(quota: Message): Quota {
  return { prefix: quota.text(1), limit: quota.number(2), used: quota.number(3) };
}
