/** Renames a folder. The node checks it, hands out the moves and moves the sharing; this performs the moves. */

import type { FileMove } from "../folder-calls.js";
import type { Grant } from "../grant-types.js";
import type { BaseStore } from "../store.js";
import type { IssuedShareLink } from "../url-types.js";
import { isFolder, Job, tolerating } from "./job.js";
import type { RenamedPrefix, RenamePrefixOptions } from "./types.js";

/** Leaves the page two of a browser's six HTTP/1.1 connections. */
const MOVES_AT_ONCE = 4;

/**
 * Moves the files under `from` to `to`, with their grants and links, which keep their ids and URLs. Not atomic: after an error
 * each file has at least one of its names, and the same call continues. An abort after the last file has moved is ignored.
 */
export async function renamePrefix(store: BaseStore, from: string, to: string, options: RenamePrefixOptions = {}): Promise<RenamedPrefix> {
  const job = new Job("renamePrefix", store, options, ["dryRun", "onProgress"]);
  job.check(isFolder(from) && isFolder(to), 'both prefixes must end with "/"');
  const dryRun = Boolean(options.dryRun);
  const progress = new Progress(options.onProgress);
  const endedGrants: Grant[] = [];
  const endedLinks: IssuedShareLink[] = [];
  let endedHidden = 0;
  for (let cursor = ""; ;) {
    const callOptions = await job.step({ ignoresAbort: progress.hasMovedAll });
    const step = await store.identity().folders(callOptions, (part, call) => part.renameStep(call, { from, to, dryRun, cursor }));
    endedGrants.push(...step.endedGrants);
    endedLinks.push(...step.endedLinks);
    endedHidden += step.endedHidden;
    progress.onTotal(step.total);
    await inParallel(step.moves, async (move) => {
      if (await tolerating(["not-found"], moveFile(job, move))) {
        progress.onMoved();
      } else {
        progress.onGone(1);
      }
    });
    cursor = step.cursor;
    if (cursor === "") {
      if (!dryRun && progress.left > 0) {
        progress.onGone(progress.left);
      }
      return { moved: progress.total, remaining: step.remaining, endedGrants, endedLinks, endedHidden };
    }
  }
}

/** Counts and reports the files. Others may add and delete some after the node has counted them. */
class Progress {
  readonly #listener: RenamePrefixOptions["onProgress"];
  #isCounted = false;
  #moved = 0;
  left = 0;

  constructor(listener: RenamePrefixOptions["onProgress"]) {
    this.#listener = listener;
  }

  get total(): number {
    return this.#moved + this.left;
  }

  get hasMovedAll(): boolean {
    return this.#moved > 0 && this.left === 0;
  }

  onTotal(total: number | undefined): void {
    if (total !== undefined && !this.#isCounted) {
      this.#isCounted = true;
      this.#report(total);
    }
  }

  onMoved(): void {
    this.#moved += 1;
    this.#report(this.left - 1);
  }

  onGone(files: number): void {
    this.#report(this.left - files);
  }

  #report(left: number): void {
    this.left = Math.max(0, left);
    this.#listener?.({ moved: this.#moved, total: this.total });
  }
}

async function moveFile(job: Job, { from, to, fromVersion, toVersion }: FileMove): Promise<object> {
  const condition = toVersion === "" ? { ifMatch: null } : { ifMatch: toVersion, fromVersion };
  return job.store.rename(from, to, { ...await job.step(), ...condition });
}

/** Begins nothing after a failure, and rejects only when the rest have ended. */
async function inParallel<Item>(items: readonly Item[], action: (item: Item) => Promise<unknown>): Promise<void> {
  const queue = items.values();
  const failures: unknown[] = [];
  await Promise.all(Array.from({ length: MOVES_AT_ONCE }, async () => {
    for (const item of queue) {
      if (failures.length > 0) {
        return;
      }
      await action(item).catch((error: unknown) => failures.push(error));
    }
  }));
  if (failures.length > 0) {
    throw failures[0];
  }
}
