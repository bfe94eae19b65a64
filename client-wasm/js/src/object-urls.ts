/** Chooses the address in the URLs that a store makes. */

import { endpointsOf, isDowngrade, objectUrl } from "./endpoints.js";
import type { StoreOptions } from "./types.js";
import { check, shown } from "./words.js";

/** An HTTP address or an absolute path, without a query or fragment. */
const BASE = /^(https?:\/\/[^\s/?#]+|(?!\/\/))(\/[^\s?#]*)?$/;

/** One per store. */
export class ObjectUrls {
  readonly bucket: string;
  /** The `publicUrl` option, normalised. */
  readonly publicUrl: string | undefined;
  readonly #endpoints: readonly string[];

  constructor(endpoints: readonly string[], bucket: string, publicUrl: StoreOptions["publicUrl"]) {
    this.#endpoints = endpoints;
    this.bucket = bucket;
    const [first, second] = endpointsOf(publicUrl || []);
    check(second === undefined && BASE.test(first ?? ""), `publicUrl must be one http:// or https:// address, without a query, not ${shown(String(publicUrl))}`);
    this.publicUrl = first;
  }

  /** A URL at the public address, or else at `node`, or else at the first endpoint. Empty queries are left out. */
  of(key: string, queries: readonly string[], node = ""): string {
    const base = this.publicUrl ?? (node === "" || isDowngrade(this.#endpoints, node) ? this.#endpoints[0] ?? "" : node);
    const query = queries.filter(Boolean).join("&");
    return objectUrl(base, this.bucket, key) + (query && `?${query}`);
  }

  /** The token is in the path, where relative URLs keep it. */
  ofFolder(folder: string, token: string): string {
    return token === "" ? this.of(folder, []) : `${this.publicUrl ?? this.#endpoints[0]}/_s/${encodeURIComponent(this.bucket)}/${token}/`;
  }
}
