/** Undeletes or purges many keys. A key that is refused does not hold up the others. */

import type { ErrorCode, Store, TrashEntry } from "holdfast";
import { formatTally, tallyOf } from "../files/tally.js";
import { codeOf, messageOf } from "../ui/errors.js";

/** HTTP/1.1 has six connections for the whole page. */
const REQUESTS_MAX = 4;
/** Any other error would recur for the next key. */
const REFUSALS: readonly (ErrorCode | undefined)[] = ["forbidden", "not-found", "condition-failed"];

/** A key is no longer as the trash listed it. */
class Changed extends Error {}

type Keys<Entry = { key: string }> = Iterable<Entry> | AsyncIterable<Entry>;

interface Options {
  /** Stops before the next key. */
  signal?: AbortSignal;
  onDone?(key: string): void;
}

export function undeleteKeys(store: Store, keys: Keys, options: Options): Promise<void> {
  return forEachKey(keys, "undeleted", options, ({ key }) => store.trash.undelete(key));
}

export function purgeKeys(store: Store, entries: Keys<TrashEntry>, bypassGovernance: boolean, options: Options): Promise<void> {
  return forEachKey(entries, "purged", options, async (entry) => {
    await checkUnchanged(store, entry);
    await store.trash.purge(entry.key, { bypassGovernance });
  });
}

/** The trash may have been listed long ago. A key that was written since keeps its history, even if it is deleted again. */
async function checkUnchanged(store: Store, { key, versionId, modified }: TrashEntry): Promise<void> {
  for await (const version of store.versions.list(key, { pageSize: 2 })) {
    if (version.deleteMarker) continue;
    if (version.current) throw new Changed(existsAgain(key));
    // While versioning is suspended, all writes have one id.
    if (version.versionId === versionId && (version.lost || version.modified.getTime() === modified.getTime())) return;
    throw new Changed(`"${key}" has changed since it was listed, and stays in the trash.`);
  }
}

function existsAgain(key: string): string {
  return `"${key}" exists again, and stays as it is.`;
}

async function forEachKey<Entry extends { key: string }>(
  keys: Keys<Entry>,
  done: string,
  { signal, onDone }: Options,
  act: (entry: Entry) => Promise<unknown>,
) {
  // The workers share it, and it ends for all of them when one throws.
  const queue = (async function* () {
    yield* keys;
  })();
  const refusals: { key: string; reason: string }[] = [];
  const work = async () => {
    for await (const entry of queue) {
      const { key } = entry;
      signal?.throwIfAborted();
      try {
        await act(entry);
        onDone?.(key);
      } catch (error) {
        if (!(error instanceof Changed) && !REFUSALS.includes(codeOf(error))) throw error;
        refusals.push({ key, reason: codeOf(error) === "condition-failed" ? existsAgain(key) : messageOf(error) });
      }
    }
  };
  const results = await Promise.allSettled(Array.from({ length: REQUESTS_MAX }, work));
  for (const result of results) if (result.status === "rejected") throw result.reason;
  if (refusals[0] !== undefined) throw new Error(`${formatTally(tallyOf(refusals))} could not be ${done}. ${refusals[0].reason}`);
}
