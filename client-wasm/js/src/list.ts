/** Listings: the request for one page, and iteration over all pages. */

import type { CoreHandle } from "./core-host.js";
import { infoOf, readList } from "./messages.js";
import type { Operation } from "./operation.js";
import type { CursorPage, Listing, ListOptions, ListPage } from "./types.js";
import { text } from "./words.js";

/** Names a listing. */
export type Scope = readonly [bucket: string, prefix: string, delimiter: string];

/** Checks the types of the caller's arguments. */
export function scopeOf(bucket: string, prefix: string, { delimiter }: ListOptions): Scope {
  return [bucket, text(prefix, "the prefix"), text(delimiter ?? "", "the delimiter")];
}

/** The empty cursor asks for the first page. */
export function pageRequest(handle: CoreHandle, scope: Scope, cursor: string, pageSize = 0): Omit<Operation<CursorPage>, "bucket"> {
  text(cursor, "the cursor");
  return {
    path: "holdfast.v1.Objects/List",
    key: "",
    encode: (core) => core.listRequest(...scope, cursor, pageSize),
    read(message) {
      const { objects, prefixes, token } = readList(handle, message);
      return { objects: objects.map(infoOf), prefixes, cursor: token || null };
    },
  };
}

/** Each iteration calls `begin`, and starts at the first page. */
export function listingOf<Entry>(begin: () => (cursor: string) => Promise<CursorPage<Entry>>): Listing<Entry> {
  async function* pages(): AsyncGenerator<ListPage<Entry>, void, undefined> {
    const pageAt = begin();
    for (let next: string | null = ""; next !== null;) {
      const { cursor, ...page }: CursorPage<Entry> = await pageAt(next);
      next = cursor;
      yield page;
    }
  }
  return {
    pages,
    async *[Symbol.asyncIterator]() {
      for await (const page of pages()) {
        yield* page.objects;
      }
    },
  };
}
