/** `store.versions` and `store.trash`. They read their options at once, and leave the requests to the part `versions`. */

import type { Client } from "./client.js";
import type { Reader } from "./get.js";
import { type Limits, renewed } from "./limits.js";
import { type ListingOf, listingOf } from "./list.js";
import { captured } from "./option-names.js";
import type { PartLoader } from "./parts/loader.js";
import type { CallOptions, CursorPage } from "./types.js";
import type { Trash, Versions } from "./version-types.js";

/** What one call works with. */
export interface VersionCall<Options = CallOptions> {
  readonly client: Client;
  readonly bucket: string;
  readonly options: Options;
  readonly limits: Limits;
}

type Part = typeof import("./parts/versions.js");
type CallName = Parameters<typeof captured>[0];

/** They have no private fields, so they work through a Proxy. */
export function versionsOf(
  client: Client, parts: PartLoader, bucket: string, reader: Reader, limitsFor: (options: CallOptions) => Limits,
): { versions: Versions; trash: Trash } {
  async function once<Options extends CallOptions, T>(
    name: CallName, given: Options, action: (part: Part, call: VersionCall<Options>) => Promise<T>,
  ): Promise<T> {
    const options = captured(name, given);
    const limits = limitsFor(options);
    return parts.use("versions", limits, (part) => action(part, { client, bucket, options, limits }));
  }

  function paged<Options extends CallOptions, Page extends CursorPage<unknown>>(
    name: CallName, given: Options, page: (part: Part, call: VersionCall<Options>, cursor: string) => Promise<Page>,
  ): ListingOf<Page> {
    const options = captured(name, given);
    return listingOf(() => {
      const first = limitsFor(options);
      return (cursor) => {
        const limits = renewed(first);
        return parts.use("versions", limits, (part) => page(part, { client, bucket, options, limits }, cursor));
      };
    });
  }

  return {
    versions: {
      list: (key, options = {}) => paged("versions.list", options, (part, call, cursor) => part.versionsOfKey(call, key, cursor)),
      listAll: (prefix = "", options = {}) => paged("versions.listAll", options, (part, call, cursor) => part.versionsUnder(call, prefix, cursor)),
      get: (key, id, options = {}) => once("versions.get", options, (part, call) => reader.get(key, call.options, call.limits, undefined, part.selecting(id))),
      restore: (key, id, options = {}) => once("versions.restore", options, (part, call) => part.restore(call, key, id)),
      purge: (key, id, options = {}) => once("purge", options, (part, call) => part.purgeVersion(call, key, id)),
      setLock: (key, options) => once("versions.setLock", options, (part, call) => part.setLock(call, key)),
      rewind: (prefix, time, options = {}) => once("versions.rewind", options, (part, call) => part.rewind(call, prefix, time)),
    },
    trash: {
      list: (prefix = "", options = {}) => paged("trash.list", options, (part, call, cursor) => part.trashUnder(call, prefix, cursor)),
      undelete: (key, options = {}) => once("trash.undelete", options, (part, call) => part.undelete(call, key)),
      purge: (key, options = {}) => once("purge", options, (part, call) => part.purgeKey(call, key)),
      empty: (prefix, options = {}) => once("trash.empty", options, (part, call) => part.emptyTrash(call, prefix)),
    },
  };
}
