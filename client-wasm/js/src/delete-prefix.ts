/** Ends the sharing under a prefix, and deletes its objects one page of its listing at a time. */

import { errorOf } from "./errors.js";
import { type FolderCall, unshare } from "./folder-calls.js";
import { tokenPrefixOf } from "./grants.js";
import { CALLER, type StepOptions } from "./limits.js";
import type { DeletePrefixOptions } from "./types.js";
import { text } from "./words.js";

/** Small enough for steady progress reports, and for stopping soon after a denial. */
const PAGE_SIZE = 200;
/** The grant through which a folder is deleted works only while one of its first files is there, so these go last. */
const FILES_HELD_BACK = 16;

/** See {@link BaseStore.deletePrefix}. */
export async function deletePrefix(call: FolderCall, prefix: string, options: DeletePrefixOptions & StepOptions): Promise<number> {
  if (text(prefix, "the prefix") === "" && options.all !== true) {
    throw errorOf({ code: "invalid", message: "an empty prefix deletes every object in the bucket: pass { all: true } to confirm" });
  }
  if (options.dryRun || options.keepGrants) {
    return deleteObjects(call, prefix, options);
  }
  // Sharing ends first, so that an interrupted delete leaves no access.
  const { kept, endedGrants } = await unshare(call, prefix);
  // The store's own grant ends only if its folder is empty, and can then list nothing.
  if (endedGrants.some((grant) => grant.path === prefix && tokenPrefixOf(grant, call.bucket) === call.client.grant)) {
    options.onProgress?.({ deleted: 0 });
    return 0;
  }
  const deleted = await deleteObjects(call, prefix, options, { heldBack: kept > 0 ? FILES_HELD_BACK : 0 });
  // The files are gone, so nobody would repeat a call that is aborted now.
  const finishing = { ...call, limits: { ...call.limits, signal: undefined } };
  if (kept > 0 && (await unshare(finishing, prefix)).kept > 0) {
    throw errorOf({ code: "unavailable", message: "the prefix is still shared, since it got new files meanwhile or you may not delete there" });
  }
  return deleted;
}

async function deleteObjects({ store }: FolderCall, prefix: string, options: DeletePrefixOptions & StepOptions, { heldBack = 0 } = {}): Promise<number> {
  const { dryRun, onProgress } = options;
  const call = stepOf(options);
  let deleted = 0;
  for await (const keys of batchesOf(store.list(prefix, { ...call, pageSize: PAGE_SIZE }).pages(), heldBack)) {
    const results = dryRun ? [] : await store.deleteMany(keys, call);
    deleted += dryRun ? keys.length : results.filter((result) => result.ok && result.value).length;
    onProgress?.({ deleted });
    const errors = results.flatMap((result) => (result.ok ? [] : [result.error]));
    if (errors.length > 0) {
      throw errors.find(({ code }) => code === "outcome-unknown") ?? errors[0];
    }
  }
  return deleted;
}

/** The keys of each page, with the first `heldBack` in a last batch. */
async function* batchesOf(pages: AsyncIterable<{ readonly objects: readonly { readonly key: string }[] }>, heldBack: number): AsyncGenerator<string[]> {
  const last: string[] = [];
  for await (const { objects } of pages) {
    const keys = objects.map(({ key }) => key);
    last.push(...keys.splice(0, heldBack - last.length));
    if (keys.length > 0 || last.length === 0) {
      yield keys;
    }
  }
  if (last.length > 0) {
    yield last;
  }
}

/** The options of each call that it makes. */
function stepOf({ signal, timeout, ...options }: StepOptions): StepOptions {
  return { [CALLER]: options[CALLER], ...(signal && { signal }), ...(timeout !== undefined && { timeout }) };
}
