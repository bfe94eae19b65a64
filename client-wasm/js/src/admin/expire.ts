/** The fields of Versions.Expire, from the options of `Admin.expire`. */

import { configText } from "../config-text.js";
import { secondsOf } from "../duration.js";
import { InvalidError } from "../errors.js";
import { check, record, text } from "../words.js";
import { AdminError } from "./error.js";
import type { ExpireOptions } from "./types.js";

/** A hundred years. */
const AHEAD_DAYS_MAX = 36_525;

export function expireRequest(bucket: string, options: ExpireOptions) {
  try {
    const { dryRun, prefix = "", config, ahead, signal: _signal, timeout: _timeout, ...rest } = record(options, "the options");
    // Ignoring a misspelt prefix would delete more than was meant.
    const [unknown] = Object.keys(rest);
    check(unknown === undefined, `expire has no option "${unknown}"`);
    check(typeof dryRun === "boolean", "dryRun must be true, or false to delete");
    check(dryRun || (config === undefined && ahead === undefined), "config and ahead need dryRun: true");
    return {
      bucket: text(bucket, "the bucket"),
      prefix: text(prefix, "the prefix"),
      dryRun,
      ...(config !== undefined && { config: configText(config) }),
      aheadMs: BigInt(ahead === undefined || ahead === 0 ? 0 : 1_000 * secondsOf(ahead, "ahead", AHEAD_DAYS_MAX)),
    };
  } catch (error) {
    throw error instanceof InvalidError ? new AdminError("invalid", error.message) : error;
  }
}
