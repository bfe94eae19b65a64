/** Ends a folder's sharing, for applications that delete its files themselves or ask their user first. */

import type { BaseStore } from "../store.js";
import { isFolder, Job } from "./job.js";
import type { Unshared, UnshareOptions } from "./types.js";

/**
 * Ends everybody's grants, invitations and links in a folder, as `deletePrefix` does, but deletes no file. Needs `list`, and ends
 * only those whose files the caller may all delete.
 */
export async function unshare(store: BaseStore, folder: string, options: UnshareOptions = {}): Promise<Unshared> {
  const job = new Job("unshare", store, options, ["dryRun"]);
  const dryRun = Boolean(options.dryRun);
  job.check(isFolder(folder), 'the folder must end with "/"');
  return store.identity().folders(await job.step(), (part, call) => part.unshare(call, folder, { dryRun }));
}
