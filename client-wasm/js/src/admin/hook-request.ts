/** The fields of the wire's Hook, from the argument of `Admin.setHook`. */

import { secondsOf } from "../duration.js";
import { InvalidError } from "../errors.js";
import { check, record, text } from "../words.js";
import { AdminError } from "./error.js";
import type { Hook, HookFilter, HookRequest } from "./hook-types.js";

/** The nodes' limit. */
const RETRY_DAYS_MAX = 30;

export function hookFields(hook: HookRequest & Partial<Pick<Hook, "pending" | "failed" | "oldest">>) {
  try {
    const { pending: _pending, failed: _failed, oldest: _oldest, ...settings } = record(hook, "the hook");
    const { name, bucket, url, format = "holdfast", retryFor, disabled = false, ...selection } = settings;
    check(typeof disabled === "boolean", "disabled must be true or false");
    return {
      name: text(name, "the hook's name"),
      bucket: text(bucket, "the bucket"),
      url: text(url, "the URL"),
      filters: filtersOf(selection).map(filterFields),
      format: text(format, "the format"),
      retryForS: BigInt(retryFor === undefined ? 0 : secondsOf(retryFor, "retryFor", RETRY_DAYS_MAX)),
      disabled,
    };
  } catch (error) {
    throw error instanceof InvalidError ? new AdminError("invalid", error.message) : error;
  }
}

function filtersOf(selection: Pick<HookRequest, "prefix" | "suffix" | "kinds" | "filters">): readonly HookFilter[] {
  const { prefix, suffix, kinds, filters = [], ...rest } = selection;
  checkNoOthers(rest, "a hook");
  check(Array.isArray(filters), "filters must be an array");
  if (prefix === undefined && suffix === undefined && kinds === undefined) return filters;
  check(filters.length === 0, "give either filters, or prefix, suffix and kinds");
  const suffixes = oneOrMore("suffix", suffix);
  return oneOrMore("prefix", prefix).flatMap((start) => suffixes.map((end) => ({ prefix: start, suffix: end, ...(kinds !== undefined && { kinds }) })));
}

function filterFields(filter: HookFilter) {
  const { prefix = "", suffix = "", kinds, id = "", ...rest } = record(filter, "a filter");
  checkNoOthers(rest, "a filter");
  return {
    prefix: text(prefix, "prefix"),
    suffix: text(suffix, "suffix"),
    kinds: kinds === undefined ? [] : oneOrMore("kinds", kinds),
    id: text(id, "a filter's id"),
  };
}

/** On the wire, an empty list would match everything. */
function oneOrMore(name: string, given: string | readonly string[] = ""): string[] {
  const values = [given].flat();
  check(values.length > 0, `${name} must not be an empty array: omit it to match all`);
  return values.map((value) => text(value, name));
}

/** Ignoring a misspelt condition would tell the receiver of more keys than was meant. */
function checkNoOthers(rest: object, what: string): void {
  const [unknown] = Object.keys(rest);
  check(unknown === undefined, `${what} has no field "${unknown}"`);
}
