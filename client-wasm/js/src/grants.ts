/** `store.grants`. It reads its options at once, and leaves the requests to grant-calls.ts. */

import type { Client } from "./client.js";
import type { Grant, Grants, StoreGrants } from "./grant-types.js";
import type { Limits } from "./limits.js";
import { captured } from "./option-names.js";
import type { PartLoader } from "./parts/loader.js";
import type { CallOptions } from "./types.js";
import { check, shown } from "./words.js";

/** What one call works with. */
export interface GrantCall<Options = unknown> {
  readonly client: Client;
  readonly bucket: string;
  readonly options: Options;
  readonly limits: Limits;
}

type Part = typeof import("./parts/calls.js");

/** It has no private fields, so it works through a Proxy. */
export function grantsOf(client: Client, parts: PartLoader, bucket: string, limitsFor: (options: CallOptions) => Limits): StoreGrants {
  async function once<Options extends CallOptions, T>(
    name: Parameters<typeof captured>[0], given: Options, action: (part: Part, call: GrantCall<Options>) => Promise<T>,
  ): Promise<T> {
    const options = captured(name, given);
    const limits = limitsFor(options);
    return parts.use("calls", limits, (part) => action(part, { client, bucket, options, limits }));
  }

  return {
    async create(path, options) {
      const to = { ...options?.to };
      return once("grants.create", options, (part, call) => part.createGrant(call, path, to));
    },
    async invite(path, options) {
      check(Object(options).to === undefined, "anybody who has an invitation can accept it: use grants.create to name a recipient");
      return once("grants.invite", options, (part, call) => part.createGrant(call, path)) as ReturnType<Grants["invite"]>;
    },
    accept: (invitation, options = {}) => once("accept", options, (part, call) => part.acceptGrant(call, invitation)),
    list: (prefix = "", options = {}) => once("grants", options, (part, call) => part.listGrants(call, prefix)),
    received: (options = {}) => ({
      async *[Symbol.asyncIterator]() {
        yield* await once("grants", options, async (part, call) => part.eachGrant(call, "Received", ""));
      },
    }),
    setRole: (id, role, options = {}) => once("grants.setRole", options, (part, call) => part.setGrantRole(call, id, role)),
    revoke: (id, options = {}) => once("revoke", options, (part, call) => part.revokeGrant(call, id)),
  };
}

/** What precedes the user's token in a request that uses the grant. */
export function tokenPrefixOf(grant: Pick<Grant, "id" | "bucket"> | string, bucket: string): string {
  const { id, bucket: its = bucket } = typeof grant === "string" ? { id: grant } : Object(grant);
  // The value stays out of the message: it may be an invitation.
  check(/^[0-9a-f]{32}$/.test(id), "through() takes a grant, or its id of 32 hex digits");
  check(its === bucket, `the grant is for the bucket ${shown(its)}, not ${shown(bucket)}`);
  return `hfa_${bucket}_${id}_`;
}
