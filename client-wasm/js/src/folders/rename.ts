/** Renames a folder file by file. It keeps no state: the two folders tell a later call what is left to do. */

import type { BaseStore } from "../store.js";
import { GrantMover, NO_SHARING } from "./grant-mover.js";
import { Job, tolerating } from "./job.js";
import { checkQuota, type Move, objectsOf, planRename } from "./rename-plan.js";
import type { RenamePrefixOptions, RenamePrefixResult } from "./types.js";

/** Leaves the page two of a browser's six HTTP/1.1 connections. */
const MOVES_AT_ONCE = 4;

/**
 * Moves the files under `from` to `to` with the caller's grants, and ends their links. Not atomic: after an error each file has
 * at least one of its names, and the same call continues.
 */
export async function renamePrefix(store: BaseStore, from: string, to: string, options: RenamePrefixOptions = {}): Promise<RenamePrefixResult> {
  const job = new Job("renamePrefix", store, options, ["onProgress"]);
  const plan = await planRename(job, from, to);
  const grants = new GrantMover(job, plan);
  await grants.prepare();
  await checkQuota(job, plan, plan.moves.filter(({ source, copy }) => !copy && grants.onFile(source).length > 0));

  let [moved, total] = [0, plan.moves.length];
  options.onProgress?.({ moved, total });
  await grants.moveFolders();
  await inParallel(plan.moves, async (move) => {
    if (await tolerating(["not-found"], moveFile(job, grants, move))) {
      moved += 1;
    } else {
      total -= 1;
    }
    options.onProgress?.({ moved, total });
  });
  await endLinks(job, from);
  return { moved, remaining: (await objectsOf(job, from)).size, endedGrants: await grants.finish() };
}

async function moveFile(job: Job, grants: GrantMover, { source, target, copy }: Move): Promise<object> {
  for (const grant of grants.onFile(source)) {
    // A grant needs its file. The source stays until then, as the proof that the target is the file that was shared.
    copy ??= await job.store.copy(source.key, target, { ...await job.step(), fromVersion: source.version, ifNoneMatch: "*" });
    await grants.move(grant, grant.pinned ? copy : target);
  }
  // A copy is written again, which restores its owner. If the source were only deleted, two opposite renames could delete both.
  const condition = copy === undefined ? { ifMatch: null } : { ifMatch: copy.version, fromVersion: source.version };
  return job.store.rename(source.key, target, { ...await job.step(), ...condition });
}

/** A link that stayed would open a later file or folder of the old name. */
async function endLinks(job: Job, prefix: string): Promise<void> {
  const { shares } = job.store;
  const links = await tolerating(NO_SHARING, shares.listAll(prefix, await job.step())) ?? await tolerating(NO_SHARING, shares.list(prefix, await job.step()));
  await inParallel(links ?? [], async ({ id }) => shares.revoke(id, await job.step()));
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
