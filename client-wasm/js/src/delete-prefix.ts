/** Ends the sharing under a prefix, and deletes its objects one page of its listing at a time. */

import { errorOf } from "./errors.js";
import { type FolderCall, unshare } from "./folder-calls.js";
import { tokenPrefixOf } from "./grants.js";
import { CALLER, type StepOptions } from "./limits.js";
import type { DeletePrefixOptions } from "./types.js";
import { text } from "./words.js";

/** Small enough for steady progress reports, and for stopping soon after a denial. */
const PAGE_SIZE = 200;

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
  const deleted = await deleteObjects(call, prefix, options);
  // The files are gone, so nobody would repeat a call that is aborted now.
  const finishing = { ...call, limits: { ...call.limits, signal: undefined } };
  if (kept > 0 && (await unshare(finishing, prefix)).kept > 0) {
    throw errorOf({ code: "unavailable", message: "the prefix is still shared, since it got new files meanwhile or you may not delete there" });
  }
  return deleted;
}

async function deleteObjects({ store }: FolderCall, prefix: string, options: DeletePrefixOptions & StepOptions): Promise<number> {
  const { dryRun, onProgress } = options;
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
function stepOf({ signal, timeout, ...options }: StepOptions): StepOptions {
  return { [CALLER]: options[CALLER], ...(signal && { signal }), ...(timeout !== undefined && { timeout }) };
}
