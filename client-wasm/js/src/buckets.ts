/** `store.buckets`. It reads its arguments at once, and leaves the requests to bucket-calls.ts. */

import type { BucketConfig, BucketResult, Buckets } from "./access-types.js";
import type { Client } from "./client.js";
import { errorOf } from "./errors.js";
import type { Limits } from "./limits.js";
import { warnOfUnknown } from "./option-names.js";
import type { PartLoader } from "./parts/loader.js";
import type { CallOptions } from "./types.js";
import { record, text } from "./words.js";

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
