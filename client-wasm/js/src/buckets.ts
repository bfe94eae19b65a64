/** `store.buckets`. It reads its arguments at once, and leaves the requests to bucket-calls.ts. */

import type { BucketResult, Buckets } from "./access-types.js";
import type { Client } from "./client.js";
import { configText } from "./config-text.js";
import type { Limits } from "./limits.js";
import { warnOfUnknown } from "./option-names.js";
import type { PartLoader } from "./parts/loader.js";
import type { CallOptions } from "./types.js";

/** It has no private fields, so it works through a Proxy. */
export function bucketsOf(client: Client, parts: PartLoader, limitsFor: (options: CallOptions) => Limits): Buckets {
  const limits = (options: CallOptions = {}): Limits => {
    warnOfUnknown("buckets", options);
    return limitsFor(options);
  };
  const put = (name: string, config: string, createOnly: boolean, given: Limits): Promise<BucketResult> =>
    parts.use("calls", given, (part) => part.putBucket(client, name, config, createOnly, given));
  return {
    async list(options) {
      const given = limits(options);
      return parts.use("calls", given, (part) => part.listBuckets(client, given));
    },
    create: async (name, config = "", options) => put(name, configText(config), true, limits(options)),
    configure: async (name, config, options) => put(name, configText(config), false, limits(options)),
    async delete(name, options) {
      const given = limits(options);
      return parts.use("calls", given, (part) => part.deleteBucket(client, name, given));
    },
  };
}
