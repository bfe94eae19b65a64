/** Reads a site's releases and rolls back, as `holdfast site` does. core/src/site/releases.rs defines the format. */

import type { Store } from "holdfast";
import { codeOf, reworded } from "../ui/errors.js";

/** The key of the object that names the releases. */
const CURRENT = "current";
/** A node serves through an older copy of `current` for this long. */
const CURRENT_CACHED_MS = 1_000;
/** The most that a page of a listing holds. */
const PAGE_KEYS = 1_000;

export interface Release {
  /** `NUMBER-RANDOM`. */
  readonly id: string;
  readonly created_unix_ms: number;
  readonly files: number;
  readonly bytes: number;
}

/** The content of `current`. A later version may add fields here or to a release, and a rollback keeps them. */
interface Current {
  /** The live release, and then the others by when they were last live. */
  readonly releases: readonly Release[];
  /** The id of a deploy that is uploading, or was killed. */
  readonly pending?: string | null;
}

/** A site as it was read. */
export interface Site {
  readonly current: Current;
  /** The version of the object `current`, or null before the first deploy. */
  readonly version: string | null;
}

export async function readSite(store: Store, signal: AbortSignal): Promise<Site> {
  const response = await store.get(CURRENT, { signal }).catch((error: unknown) => {
    if (codeOf(error) !== "not-found") throw error;
  });
  if (!response) return { current: { releases: [] }, version: null };
  const current = parseCurrent(await response.text());
  if (current === undefined) throw new Error(`The object ${store.bucket}/${CURRENT} was not written by a deploy.`);
  return { current, version: response.info.version };
}

/** The number that commands and the console call a release by. */
export function numberOf(id: string): number {
  return Number(/^\d+(?=-)/.exec(id)?.[0] ?? 0);
}

export function folderOf({ id }: Release): string {
  return `releases/${id}/`;
}

interface RollbackOptions {
  /** The state that the user has confirmed. The rollback fails if it has changed. */
  readonly site: Site;
  readonly release: Release;
  readonly signal: AbortSignal;
}

/** Makes a kept release live, and ends a pending deploy. Resolves once every node serves it. */
export async function rollBack(store: Store, { site, release, signal }: RollbackOptions): Promise<void> {
  if ((await countFiles(store, release, signal)) < release.files) {
    throw new Error(`Files of release ${numberOf(release.id)} were deleted. Deploy it again.`);
  }
  const others = site.current.releases.filter(({ id }) => id !== release.id);
  const next: Current = { ...site.current, releases: [release, ...others], pending: null };
  signal.throwIfAborted();
  try {
    // Without the signal: the view needs the outcome.
    await store.put(CURRENT, JSON.stringify(next), { contentType: "application/json", ifMatch: site.version });
  } catch (error) {
    if (codeOf(error) !== "condition-failed") throw error;
    throw reworded("Another deploy or rollback began meanwhile, so nothing was changed. Close this dialog, and check the releases.", error);
  }
  await new Promise((resolve) => setTimeout(resolve, CURRENT_CACHED_MS));
}

async function countFiles(store: Store, release: Release, signal: AbortSignal): Promise<number> {
  let count = 0;
  for await (const { objects } of store.list(folderOf(release), { signal, pageSize: PAGE_KEYS }).pages()) count += objects.length;
  return count;
}

function parseCurrent(text: string): Current | undefined {
  try {
    const current: Current = JSON.parse(text);
    const isValid = current.releases.every(isRelease) && typeof (current.pending ?? "") === "string";
    return isValid ? current : undefined;
  } catch {
    return undefined;
  }
}

function isRelease({ id, created_unix_ms, files, bytes }: Release): boolean {
  const hasDate = !Number.isNaN(new Date(created_unix_ms).getTime());
  return typeof id === "string" && hasDate && [created_unix_ms, files, bytes].every(Number.isInteger);
}
