/** Deletes everything under a prefix, one page of its listing at a time. */

import { errorOf } from "./errors.js";
import { CALLER, type StepOptions } from "./limits.js";
import type { BaseStore } from "./store.js";
import type { DeletePrefixOptions } from "./types.js";
import { text } from "./words.js";

/** Small enough for steady progress reports, and for stopping soon after a denial. */
const PAGE_SIZE = 200;

/** See {@link BaseStore.deletePrefix}. */
export async function deletePrefix(
  store: Pick<BaseStore, "list" | "deleteMany">, prefix: string, options: DeletePrefixOptions & StepOptions,
): Promise<number> {
  const { all, dryRun, onProgress } = options;
  if (text(prefix, "the prefix") === "" && all !== true) {
    throw errorOf({ code: "invalid", message: "an empty prefix deletes every object in the bucket: pass { all: true } to confirm" });
  }
  const call = stepOf(options);
  let deleted = 0;
  for await (const { objects } of store.list(prefix, { ...call, pageSize: PAGE_SIZE }).pages()) {
    const results = dryRun ? [] : await store.deleteMany(objects.map(({ key }) => key), call);
    deleted += dryRun ? objects.length : results.filter((result) => result.ok && result.value).length;
    onProgress?.({ deleted });
    const errors = results.flatMap((result) => (result.ok ? [] : [result.error]));
    if (errors.length > 0) {
      throw errors.find(({ code }) => code === "outcome-unknown") ?? errors[0];
    }
  }
  return deleted;
}

/** The options of each call that it makes. */
export function stepOf({ signal, timeout, ...options }: StepOptions): StepOptions {
  return { [CALLER]: options[CALLER], ...(signal && { signal }), ...(timeout !== undefined && { timeout }) };
}
