/** Undeletes or purges many keys. A key that is refused does not hold up the others. */

import type { ErrorCode, Store } from "holdfast";
import { formatTally, tallyOf } from "../files/tally.js";
import { codeOf, messageOf } from "../ui/errors.js";
import { firstItems } from "./first-items.js";

/** HTTP/1.1 has six connections for the whole page. */
const REQUESTS_MAX = 4;
/** Any other error would recur for the next key. */
const REFUSALS: readonly (ErrorCode | undefined)[] = ["forbidden", "not-found", "condition-failed"];

class ExistsAgain extends Error {}

type Keys = Iterable<{ key: string }> | AsyncIterable<{ key: string }>;

interface Options {
  /** Stops before the next key. */
  signal?: AbortSignal;
  onDone?(key: string): void;
}

export function undeleteKeys(store: Store, keys: Keys, options: Options): Promise<void> {
  return forEachKey(keys, "undeleted", options, (key) => store.trash.undelete(key));
}

export function purgeKeys(store: Store, keys: Keys, bypassGovernance: boolean, options: Options): Promise<void> {
  return forEachKey(keys, "purged", options, async (key) => {
    // The trash may have been listed long ago, and a file that has come back since keeps its history.
    const [newest] = (await firstItems(store.versions.list(key, { pageSize: 2 }), 1)).items;
    if (newest && !newest.deleteMarker) throw new ExistsAgain();
    await store.trash.purge(key, { bypassGovernance });
  });
}

async function forEachKey(keys: Keys, done: string, { signal, onDone }: Options, act: (key: string) => Promise<unknown>) {
  // The workers share it, and it ends for all of them when one throws.
  const queue = (async function* () {
    yield* keys;
  })();
  const refusals: { key: string; reason: string }[] = [];
  const work = async () => {
    for await (const { key } of queue) {
      signal?.throwIfAborted();
      try {
        await act(key);
        onDone?.(key);
      } catch (error) {
        const code = error instanceof ExistsAgain ? "condition-failed" : codeOf(error);
        if (!REFUSALS.includes(code)) throw error;
        refusals.push({ key, reason: code === "condition-failed" ? `"${key}" exists again, and stays as it is.` : messageOf(error) });
      }
    }
  };
  const results = await Promise.allSettled(Array.from({ length: REQUESTS_MAX }, work));
  for (const result of results) if (result.status === "rejected") throw result.reason;
  if (refusals[0] !== undefined) throw new Error(`${formatTally(tallyOf(refusals))} could not be ${done}. ${refusals[0].reason}`);
}
