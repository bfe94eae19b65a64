/** Listings: the request for one page, and iteration over all pages. */

import type { CoreHandle } from "./core-host.js";
import { infoOf, readList } from "./messages.js";
import type { Operation } from "./operation.js";
import { encode, type Field } from "./protobuf.js";
import type { CursorPage, Listing, ListOptions } from "./types.js";
import { text } from "./words.js";

/** Names a listing. */
export type Scope = readonly [bucket: string, prefix: string, delimiter: string];

/** The listing that such pages make up. */
export type ListingOf<Page extends CursorPage<unknown>> = Listing<Page["objects"][number], Omit<Page, "cursor">>;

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
    firstRequest: () => encodeList(scope, cursor, pageSize),
    read(message) {
      const { objects, prefixes, token } = readList(handle, message);
      return { objects: objects.map(infoOf), prefixes, cursor: token || null };
    },
  };
}

/** A ListRequest, without the core and its checks. */
export function encodeList(scope: Scope, cursor = "", pageSize = 0): Uint8Array {
  return encode([...scope, cursor, pageSize >>> 0].flatMap((value, at): Field[] => (value ? [[at + 1, value]] : [])));
}

/** Each iteration calls `begin`, and starts at the first page. */
export function listingOf<Page extends CursorPage<unknown>>(begin: () => (cursor: string) => Promise<Page>): ListingOf<Page> {
  async function* pages(): AsyncGenerator<Omit<Page, "cursor">, void, undefined> {
    const pageAt = begin();
    for (let next: string | null = ""; next !== null;) {
      const { cursor, ...page }: Page = await pageAt(next);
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
