/** Finds the prefixes that a bucket's rules put quotas on, and reads their counters. */

import type { PrefixUsage, Store } from "holdfast";
import { parseSize, settingsOf } from "../buckets/settings.js";

/** A node scans a prefix the first time that it is asked about it, and HTTP/1.1 has six connections for the whole page. */
const REQUESTS_MAX = 4;

export interface Quota {
  readonly source: string;
  /** May have placeholders, each followed by a slash. */
  readonly prefix: string;
  readonly bytesMax: number;
}

export interface QuotaRow extends Quota, Pick<PrefixUsage, "objects" | "chargedBytes"> {}

export interface QuotaReport {
  readonly rows: readonly QuotaRow[];
  /** Some rule has more folders than were asked for. */
  readonly hasMore: boolean;
}

export function quotasOf(config: string): Quota[] {
  const settings = settingsOf(config);
  return [{ prefix: "", quota: settings?.quota }, ...(settings?.allow ?? [])].flatMap(({ prefix, quota }, at) =>
    quota === undefined || quota === null
      ? []
      : { source: at === 0 ? "Bucket settings" : `Rule ${at}`, prefix, bytesMax: parseSize(quota) },
  );
}

/** Remembers what it has read, so that asking for more folders reads only the new ones. */
export class QuotaUsage {
  readonly #store: Store;
  readonly #known = new Map<string, PrefixUsage>();

  constructor(store: Store) {
    this.#store = store;
  }

  /** A row for each of the first `foldersMax` prefixes of every quota that overlap `search`. */
  async report(quotas: readonly Quota[], search: string, foldersMax: number, signal: AbortSignal): Promise<QuotaReport> {
    const found: Quota[] = [];
    let hasMore = false;
    for (const quota of quotas) {
      const [head = "", ...tails] = quota.prefix.split(/\{[^}]+\}/);
      let count = 0;
      for await (const prefix of this.#expand(head, tails, search, signal)) {
        hasMore ||= count === foldersMax;
        if (count++ === foldersMax) break;
        found.push({ ...quota, prefix });
      }
      // A rule without folders still shows its limit.
      if (count === 0 && search === "") found.push(quota);
    }
    const unread = new Set(found.map(({ prefix }) => prefix).filter((prefix) => !this.#known.has(prefix))).values();
    const read = async () => {
      for (const prefix of unread) this.#known.set(prefix, await this.#store.usage(prefix, { signal }));
    };
    await Promise.all(Array.from({ length: REQUESTS_MAX }, read));
    return { rows: found.map((quota) => ({ objects: 0, chargedBytes: 0, ...this.#known.get(quota.prefix), ...quota })), hasMore };
  }

  forget(): void {
    this.#known.clear();
  }

  /** Each of `tails` is the text after a placeholder. Lists only folder names, never their contents. */
  async *#expand(head: string, tails: readonly string[], search: string, signal: AbortSignal): AsyncGenerator<string> {
    if (!head.startsWith(search) && !search.startsWith(head)) return;
    const [tail, ...rest] = tails;
    if (tail === undefined) return yield head;
    const start = head + search.slice(head.length).replace(/\/.*/s, "");
    for await (const { prefixes } of this.#store.list(start, { delimiter: "/", signal }).pages()) {
      for (const folder of prefixes.filter((each) => each !== `${head}/`)) {
        yield* this.#expand(folder + tail.slice(1), rest, search, signal);
      }
    }
  }
}
