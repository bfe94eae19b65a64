/** Immutable arrays of objects or common prefixes in key order: batched edits, and the difference between two. */

type Entry = string | { readonly key: string; readonly version: string };

/** Collects edits, so that any number of them costs one copy of the array. */
export class SortedList<T extends Entry> {
  #entries: readonly T[] = [];
  /** Undefined: delete the key. */
  readonly #edits = new Map<string, T | undefined>();
  /** During a full listing, the keys that it has named. */
  #listed: Set<string> | undefined;

  put(entry: T): void {
    this.#edits.set(keyOf(entry), entry);
    this.#listed?.add(keyOf(entry));
  }

  delete(key: string): void {
    this.#edits.set(key, undefined);
  }

  beginListing(): void {
    this.#listed = new Set();
  }

  /** Deletes every entry that was not put since {@link beginListing}. */
  endListing(): void {
    const kept = this.entries().filter((entry) => this.#listed?.has(keyOf(entry)) ?? true);
    this.#entries = kept.length < this.#entries.length ? kept : this.#entries;
    this.#listed = undefined;
  }

  /** Applies the edits. Returns the previous array if they change nothing. */
  entries(): readonly T[] {
    const old = this.#entries;
    let merged: T[] | undefined;
    let [read, written] = [0, 0];
    const copyUpTo = (end: number): T[] => {
      merged ??= new Array<T>(old.length + this.#edits.size);
      while (read < end) {
        merged[written++] = old[read++] as T;
      }
      return merged;
    };
    for (const [key, entry] of [...this.#edits].sort(([a], [b]) => compareKeys(a, b))) {
      const at = lowerBound(old, key, read);
      const found = at < old.length && keyOf(old[at] as T) === key ? old[at] : undefined;
      if (versionOf(found) !== versionOf(entry)) {
        const target = copyUpTo(at);
        read += found === undefined ? 0 : 1;
        if (entry !== undefined) {
          target[written++] = entry;
        }
      }
    }
    this.#edits.clear();
    if (merged !== undefined) {
      copyUpTo(old.length).length = written;
      this.#entries = merged;
    }
    return this.#entries;
  }
}

/** The keys that differ between two results of one list, in order, each with its new entry unless it was deleted. */
export function difference<T extends Entry>(before: readonly T[], after: readonly T[]): [string, T?][] {
  const changes: [string, T?][] = [];
  let at = 0;
  for (const entry of after) {
    while (at < before.length && before[at] !== entry) {
      const key = keyOf(before[at] as T);
      const order = compareKeys(key, keyOf(entry));
      if (order > 0) {
        break;
      }
      at += 1;
      if (order < 0) {
        changes.push([key]);
      }
    }
    if (before[at] === entry) {
      at += 1;
    } else {
      changes.push([keyOf(entry), entry]);
    }
  }
  return changes.concat(before.slice(at).map((entry) => [keyOf(entry)]));
}

/** Orders by code point, as UTF-8 does. JavaScript's `<` would put emoji before U+E000 to U+FFFF. */
function compareKeys(a: string, b: string): number {
  let at = 0;
  while (at < a.length && a.charCodeAt(at) === b.charCodeAt(at)) {
    at += 1;
  }
  return (a.codePointAt(at) ?? -1) - (b.codePointAt(at) ?? -1);
}

function lowerBound(entries: readonly Entry[], key: string, start: number): number {
  let [low, high] = [start, entries.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareKeys(keyOf(entries[middle] as Entry), key) < 0) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

function keyOf(entry: Entry): string {
  return typeof entry === "string" ? entry : entry.key;
}

function versionOf(entry: Entry | undefined): string | undefined {
  return typeof entry === "object" ? entry.version : entry;
}
