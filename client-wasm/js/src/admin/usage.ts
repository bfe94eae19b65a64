/** Measures a prefix by listing it, in groups of any shape. `store.usage` reads counters, which is much faster. */

import type { CallOptions, ObjectInfo } from "../types.js";

/** Nodes charge at least this much for an object. */
const CHARGED_BYTES_MIN = 1_024;

export interface Usage {
  objects: number;
  bytes: number;
  /** The bytes that count against a quota. */
  chargedBytes: number;
}

export interface UsageReport extends Usage {
  readonly groups: ReadonlyMap<string, Usage>;
}

export interface UsageOptions extends CallOptions {
  /** The groups that a key also counts towards, such as its user's folder. */
  readonly groupsOf?: (key: string) => Iterable<string>;
}

/** Lists every object of a `Store` under `prefix`, and rejects with that store's errors. */
export async function usage(
  store: { list(prefix: string, options: CallOptions): AsyncIterable<Pick<ObjectInfo, "key" | "size">> },
  prefix = "",
  { groupsOf, ...options }: UsageOptions = {},
): Promise<UsageReport> {
  const total = { objects: 0, bytes: 0, chargedBytes: 0 };
  const groups = new Map<string, Usage>();
  for await (const { key, size } of store.list(prefix, options)) {
    add(size, total);
    for (const name of new Set(groupsOf?.(key))) groups.set(name, add(size, groups.get(name)));
  }
  return { ...total, groups };
}

function add(size: number, sum: Usage = { objects: 0, bytes: 0, chargedBytes: 0 }): Usage {
  sum.objects += 1;
  sum.bytes += size;
  sum.chargedBytes += Math.max(size, CHARGED_BYTES_MIN);
  return sum;
}
