/** Undeletes or purges many keys. A key that is refused does not hold up the others. */

import type { ErrorCode, ObjectInfo, Store, TrashEntry } from "holdfast";
import { formatTally, tallyOf } from "../files/tally.js";
import { codeOf, messageOf } from "../ui/errors.js";

/** HTTP/1.1 has six connections for the whole page. */
const REQUESTS_MAX = 4;
/** Any other error would recur for the next key. */
const REFUSALS: readonly (ErrorCode | undefined)[] = ["forbidden", "not-found", "condition-failed"];

/** A key no longer has the version that the user saw. */
class Changed extends Error {}

/** The version of a key that the user saw. A folder's listing has no version ids, so the date and the hash identify it. */
export type SeenVersion = Pick<ObjectInfo, "key" | "modified" | "hash"> & { readonly versionId?: string };

type Keys<Entry> = Iterable<Entry> | AsyncIterable<Entry>;

interface Options {
  /** Stops before the next key. */
  signal?: AbortSignal;
  onDone?(key: string): void;
}

/**
 * Undeletes these versions, and skips a key that was written since.
 * `trash.undelete` takes no condition, so its result is checked too. `versions.restore` takes one, but writes a copy with a new
 * date, which a full quota, suspended versioning or a lack of `read` would refuse.
 */
export function undeleteVersions(store: Store, versions: Keys<SeenVersion>, options: Options): Promise<void> {
  return forEachKey(versions, "undeleted", options, async (seen) => {
    await checkUnchanged(store, seen);
    const undeleted = await store.trash.undelete(seen.key);
    if (isSameWrite(undeleted, seen)) return;
    throw new Changed(`"${seen.key}" changed during the undelete, and another version came back instead. Check its history.`);
  });
}

/** Undeletes the newest version of every deleted key under a prefix. */
export function undeletePrefix(store: Store, prefix: string, options: Options & { signal: AbortSignal }): Promise<void> {
  const entries = store.trash.list(prefix, { signal: options.signal });
  return forEachKey(entries, "undeleted", options, ({ key }) => store.trash.undelete(key));
}

export function purgeKeys(store: Store, entries: Keys<TrashEntry>, bypassGovernance: boolean, options: Options): Promise<void> {
  return forEachKey(entries, "purged", options, async (entry) => {
    await checkUnchanged(store, entry);
    await store.trash.purge(entry.key, { bypassGovernance });
  });
}

/** Throws if a key exists again, or if the trash now holds another version of it than the user saw. */
async function checkUnchanged(store: Store, seen: SeenVersion): Promise<void> {
  const { key, versionId } = seen;
  for await (const version of store.versions.list(key, { pageSize: 2 })) {
    if (version.deleteMarker) continue;
    if (version.current) throw new Changed(existsAgain(key));
    if (version.lost && version.versionId === versionId) return;
    // An equal id is not enough: while versioning is suspended, all writes have one id.
    const hasOtherId = versionId !== undefined && version.versionId !== versionId;
    if (!hasOtherId && isSameWrite(version, seen)) return;
    throw new Changed(`"${key}" has changed since it was listed, and stays in the trash.`);
  }
}

/** The field `version` cannot tell this, because a tag, a lock or an undelete changes it. */
function isSameWrite(object: ObjectInfo, seen: SeenVersion): boolean {
  return object.hash === seen.hash && object.modified.getTime() === seen.modified.getTime();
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
