/** Deletes everything under a prefix, one page of its listing at a time. */

import { errorOf } from "./errors.js";
import type { BaseStore } from "./store.js";
import type { DeletePrefixOptions } from "./types.js";
import { text } from "./words.js";

/** Small enough for steady progress reports, and for stopping soon after a denial. */
const PAGE_SIZE = 200;

/** See {@link BaseStore.deletePrefix}. */
export async function deletePrefix(
  store: Pick<BaseStore, "list" | "deleteMany">, prefix: string, { all, onProgress, signal, timeout }: DeletePrefixOptions,
): Promise<number> {
  if (text(prefix, "the prefix") === "" && all !== true) {
    throw errorOf({ code: "invalid", message: "an empty prefix deletes every object in the bucket: pass { all: true } to confirm" });
  }
  const call = { ...(signal && { signal }), ...(timeout !== undefined && { timeout }) };
  let deleted = 0;
  for await (const { objects } of store.list(prefix, { ...call, pageSize: PAGE_SIZE }).pages()) {
    const results = await store.deleteMany(objects.map(({ key }) => key), call);
    deleted += results.filter((result) => result.ok && result.value).length;
    onProgress?.({ deleted });
    const failed = results.find((result) => !result.ok);
    if (failed !== undefined) {
      throw failed.error;
    }
  }
  return deleted;
}
