/** `store.buckets`. It reads its arguments at once, and leaves the requests to bucket-calls.ts. */

import type { BucketConfig, BucketResult, Buckets } from "./access-types.js";
import type { Client } from "./client.js";
import { configText } from "./config-text.js";
import type { Limits } from "./limits.js";
import { warnOfUnknown } from "./option-names.js";
import type { PartLoader } from "./parts/loader.js";
import type { CallOptions } from "./types.js";

type Part = typeof import("./parts/calls.js");

/** It has no private fields, so it works through a Proxy. */
export function bucketsOf(client: Client, parts: PartLoader, limitsFor: (options: CallOptions) => Limits): Buckets {
  async function once<T>(name: Parameters<typeof warnOfUnknown>[0], options: CallOptions = {}, action: (part: Part, limits: Limits) => Promise<T>): Promise<T> {
    warnOfUnknown(name, options);
    const limits = limitsFor(options);
    return parts.use("calls", limits, (part) => action(part, limits));
  }

  async function put(name: string, config: BucketConfig | string, createOnly: boolean, options?: CallOptions): Promise<BucketResult> {
    const text = configText(config);
    return once(createOnly ? "buckets.create" : "buckets.configure", options, (part, limits) => part.putBucket(client, name, text, createOnly, limits));
  }

  return {
    list: (options) => once("buckets", options, (part, limits) => part.listBuckets(client, limits)),
    create: (name, config = "", options) => put(name, config, true, options),
    configure: (name, config, options) => put(name, config, false, options),
    delete: (name, options) => once("buckets.delete", options, (part, limits) => part.deleteBucket(client, name, limits)),
  };
}
