/** Lists both folders of a rename, and refuses it before anything changes if it could not finish. */

import type { ObjectInfo } from "../types.js";
import { isFolder, type Job, tolerating } from "./job.js";

/** The nodes' limit. */
const KEY_BYTES_MAX = 1_024;
/** What a quota charges for a smaller object. */
const CHARGED_BYTES_MIN = 1_024;

export interface Move {
  readonly source: ObjectInfo;
  readonly target: string;
  /** What an interrupted rename has left at the target. */
  readonly copy: ObjectInfo | undefined;
}

export interface Plan {
  readonly from: string;
  readonly to: string;
  readonly moves: readonly Move[];
  /** The keys in the new folder that have no source in the old one. */
  readonly otherKeys: readonly string[];
}

export async function planRename(job: Job, from: string, to: string): Promise<Plan> {
  job.check(isFolder(from) && isFolder(to), 'both prefixes must end with "/"');
  job.check(!from.startsWith(to) && !to.startsWith(from), `one of ${JSON.stringify(from)} and ${JSON.stringify(to)} contains the other`);
  const [sources, existing] = await Promise.all([objectsOf(job, from), objectsOf(job, to)]);
  const moves = [...sources.values()].map((source) => {
    const target = to + source.key.slice(from.length);
    if (new TextEncoder().encode(target).length > KEY_BYTES_MAX) {
      throw job.error({ code: "invalid", message: `the new key would have more than ${KEY_BYTES_MAX} bytes` }, source.key);
    }
    const copy = existing.get(target);
    if (copy !== undefined && contentOf(copy) !== contentOf(source)) {
      throw job.error({ code: "condition-failed", message: "the new folder has another file of this name", currentVersion: copy.version }, target);
    }
    existing.delete(target);
    return { source, target, copy };
  });
  return { from, to, moves, otherKeys: [...existing.keys()] };
}

/** `copiedFirst` are the moves that write their target twice. */
export async function checkQuota(job: Job, { from, to, moves }: Plan, copiedFirst: readonly Move[]): Promise<void> {
  const { quotas, versions } = await job.store.usage(to, await job.step());
  if (quotas.length === 0) {
    return;
  }
  const trash = job.store.trash.list(from, { ...await job.step(), pageSize: 1 }).pages()[Symbol.asyncIterator]();
  const page = await tolerating(["forbidden"], trash.next());
  const keepsSources = page === undefined ? versions > 0 : page.value?.versioning === "enabled";
  for (const { prefix, limit, used } of quotas) {
    const charged = keepsSources ? [...moves, ...copiedFirst] : from.startsWith(prefix) ? copiedFirst : moves.filter(({ copy }) => !copy);
    const needed = charged.reduce((sum, { source }) => sum + Math.max(source.size, CHARGED_BYTES_MIN), 0);
    if (needed > Math.max(0, limit - used)) {
      const message = `the rename needs ${needed} bytes, and ${used} of ${limit} are used${keepsSources ? "; the old files stay in the trash" : ""}`;
      throw job.error({ code: "quota-exceeded", message, limit, used });
    }
  }
}

export async function objectsOf(job: Job, prefix: string): Promise<Map<string, ObjectInfo>> {
  const objects = new Map<string, ObjectInfo>();
  for await (const object of job.store.list(prefix, await job.step())) {
    objects.set(object.key, object);
  }
  return objects;
}

function contentOf({ hash, contentType, metadata }: ObjectInfo): string {
  return JSON.stringify([hash, contentType, Object.entries(metadata).sort()]);
}
