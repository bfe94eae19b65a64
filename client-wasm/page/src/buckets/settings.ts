/** Reads a bucket's stored settings for display. The node has validated them. */

import { parse } from "smol-toml";

export interface Settings {
  readonly public_read?: boolean;
  readonly public?: readonly { readonly allow?: readonly string[]; readonly keys: readonly string[] }[];
  readonly acl?: "private" | "public-read" | "public-read-write" | null;
  readonly object_acls?: boolean;
  readonly image_sizes?: readonly (number | string)[] | null;
  readonly quota?: number | string | null;
  readonly versioning?: boolean | "suspended" | null;
  readonly trash?: string | null;
  readonly lock?: object | null;
  readonly expire?: readonly object[] | null;
  readonly website?: Website | null;
  readonly allow?: readonly {
    readonly prefix: string;
    readonly verbs: readonly string[];
    readonly anonymous?: boolean;
    readonly quota?: number | string | null;
  }[];
}

export interface Website {
  readonly domains: readonly string[];
  readonly index?: string | null;
  readonly fallback?: string | null;
  readonly not_found?: string | null;
  readonly "not-found"?: string | null;
}

export function isJson(config: string): boolean {
  return config.trimStart().startsWith("{");
}

/** Undefined if this parser refuses what the node's accepted. */
export function settingsOf(config: string): Settings | undefined {
  try {
    const entries = Object.entries(isJson(config) ? JSON.parse(config) : parse(config));
    // Nodes also accept names with hyphens, such as `public-read`.
    return Object.fromEntries(entries.map(([name, value]) => [name.replaceAll("-", "_"), value])) as Settings;
  } catch {
    return undefined;
  }
}

/** The bytes of a size such as `50Mi` or `1.5G`; NaN if it is malformed. */
export function parseSize(size: number | string): number {
  const [, digits, unit = " ", binary] = /^([\d.]+)\s*(?:([kKMGT])(i)?)?B?$/.exec(String(size).trim()) ?? [];
  return Math.floor(Number(digits) * (binary ? 1_024 : 1_000) ** " KMGT".indexOf(unit.toUpperCase()));
}
