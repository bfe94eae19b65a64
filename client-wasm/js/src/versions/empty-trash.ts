/** Purges the deleted keys under a prefix, one page of the trash at a time. */

import type { StoreError } from "../errors.js";
import { renewed } from "../limits.js";
import type { CursorPage } from "../types.js";
import type { EmptyTrashOptions, TrashEntry } from "../version-types.js";
import type { VersionCall } from "../versions.js";
import { check, text } from "../words.js";
import { trashUnder } from "./listings.js";
import { purgeDeleted } from "./mutations.js";

/** Small enough for steady progress reports. */
const PAGE_SIZE = 200;

/** See `Trash.empty`. */
export async function emptyTrash(call: VersionCall<EmptyTrashOptions>, prefix: string): Promise<number> {
  const { all, dryRun, onProgress } = call.options;
  check(text(prefix, "the prefix") !== "" || all === true, "an empty prefix purges the whole bucket's trash: pass { all: true } to confirm");
  let purged = 0;
  let forbidden: StoreError | undefined;
  for (let cursor: string | null = ""; cursor !== null;) {
    const limits = renewed(call.limits);
    const page: CursorPage<TrashEntry> = await trashUnder({ ...call, options: { pageSize: PAGE_SIZE }, limits }, prefix, cursor);
    const results = await Promise.allSettled(page.objects.map(({ key }) => dryRun ? undefined : purgeDeleted({ ...call, limits }, key)));
    limits.signal?.throwIfAborted();
    purged += results.filter(({ status }) => status === "fulfilled").length;
    onProgress?.({ purged });
    // A key that came back since the listing keeps its history.
    const errors = results.flatMap((result) => (result.status === "rejected" ? [result.reason as StoreError] : []))
      .filter(({ code }) => code !== "condition-failed");
    // Stopping at a locked key would keep all later keys for as long as its lock lasts.
    forbidden ??= errors.find(({ code }) => code === "forbidden");
    const fatal = errors.find(({ code }) => code === "outcome-unknown") ?? errors.find(({ code }) => code !== "forbidden");
    if (fatal !== undefined) {
      throw fatal;
    }
    cursor = page.cursor;
  }
  if (forbidden !== undefined) {
    throw forbidden;
  }
  return purged;
}
