/** The Folders service. A repeated step changes nothing more, so steps are retried like reads. */

import { type ErrorCode, errorOf, StoreError } from "./errors.js";
import type { EndedSharing, Unshared } from "./folders/types.js";
import { grantOf } from "./grant-calls.js";
import type { GrantCall } from "./grants.js";
import { remaining, renewed } from "./limits.js";
import { readDetail } from "./messages.js";
import { encode, type Field, Message } from "./protobuf.js";
import { Refusal, UNIMPLEMENTED } from "./refusal.js";
import { run } from "./run.js";
import type { BaseStore } from "./store.js";
import type { IssuedShareLink } from "./url-types.js";
import { ANONYMOUS } from "./user.js";
import { text } from "./words.js";

/** Delays hedging: two nodes that work on one step would each report only some of the sharing that it ends. */
const STEP_WORK_MS = 15_000;

/** What one call works with. The timeout applies to each step. */
export interface FolderCall extends Omit<GrantCall, "options"> {
  readonly store: Pick<BaseStore, "deleteMany" | "grants" | "list" | "shares">;
  /** Decodes a Share. Passed in, because parts cannot share a module. */
  linkOf(share: Message): IssuedShareLink;
}

/** A RenameFolderRequest. */
export interface RenameRequest {
  readonly from: string;
  readonly to: string;
  readonly dryRun: boolean;
  readonly cursor: string;
}

/** A RenameFolderResponse without a refusal. */
export interface RenameStep extends EndedSharing {
  readonly moves: readonly FileMove[];
  /** Undefined until all checks have passed. */
  readonly total: number | undefined;
  readonly remaining: number;
  readonly cursor: string;
}

/** The versions are empty unless `to` holds a copy from an interrupted rename. */
export interface FileMove {
  readonly from: string;
  readonly to: string;
  readonly fromVersion: string;
  readonly toVersion: string;
}

/** Runs all steps of Folders.Unshare. */
export async function unshare(call: FolderCall, prefix: string, { dryRun = false } = {}): Promise<Unshared> {
  const steps: Unshared[] = [];
  let cursor = "";
  try {
    do {
      const reply = await send(call, "Unshare", [[2, text(prefix, "the prefix")], [3, Number(dryRun)], [4, cursor]]);
      steps.push({ ...endedOf(call, reply.repeated(1)[0]), kept: reply.number(2) });
      cursor = reply.text(3);
    } while (cursor !== "");
  } catch (error) {
    if (cursor === "" && isUnknownCall(error)) {
      return unshareOnOldNodes(call, prefix, dryRun);
    }
    throw error;
  }
  return {
    endedGrants: steps.flatMap((step) => step.endedGrants),
    endedLinks: steps.flatMap((step) => step.endedLinks),
    endedHidden: steps.reduce((sum, step) => sum + step.endedHidden, 0),
    kept: steps.reduce((sum, step) => sum + step.kept, 0),
  };
}

/** Runs one step of Folders.Rename. A refusal rejects, with the file's key. */
export async function renameStep(call: FolderCall, { from, to, dryRun, cursor }: RenameRequest): Promise<RenameStep> {
  const reply = await send(call, "Rename", [[2, text(from, "the old prefix")], [3, text(to, "the new prefix")], [4, Number(dryRun)], [5, cursor]]);
  const refusal = reply.repeated(5)[0];
  if (refusal !== undefined) {
    throw errorOf(readDetail(call.client.handle, refusal), { key: reply.text(6) || undefined });
  }
  return {
    moves: reply.repeated(1).map((bytes) => moveOf(new Message(bytes))),
    total: reply.optionalNumber(2),
    ...endedOf(call, reply.repeated(3)[0]),
    remaining: reply.number(4),
    cursor: reply.text(7),
  };
}

/** For nodes up to 0.3.0: revokes the grants and links that the caller may list. Only an empty prefix proves its right to delete. */
async function unshareOnOldNodes({ store, limits }: FolderCall, prefix: string, dryRun: boolean): Promise<Unshared> {
  const { grants, shares } = store;
  const step = () => remaining(renewed(limits));
  // `invalid` comes from a cluster that is open, or too old for sharing.
  const noSharing: ErrorCode[] = limits.caller?.user === ANONYMOUS ? ["forbidden", "invalid", "unauthenticated"] : ["forbidden", "invalid"];
  const unlisted = (error: unknown) => (error instanceof StoreError && noSharing.includes(error.code) ? undefined : Promise.reject(error));
  const endedGrants = await grants.list(prefix, step()).catch(unlisted) ?? [];
  const endedLinks = await shares.listAll(prefix, step()).catch(unlisted) ?? await shares.list(prefix, step()).catch(unlisted) ?? [];
  if (!dryRun) {
    for await (const _ of store.list(prefix, { ...step(), pageSize: 1 })) {
      return { endedGrants: [], endedLinks: [], endedHidden: 0, kept: endedGrants.length + endedLinks.length };
    }
    for (const { id } of endedLinks) await shares.revoke(id, step());
    for (const { id } of endedGrants) await grants.revoke(id, step());
  }
  return { endedGrants, endedLinks, endedHidden: 0, kept: 0 };
}

function send({ client, bucket, limits }: FolderCall, method: "Unshare" | "Rename", fields: readonly Field[]): Promise<Message> {
  const request = encode([[1, bucket], ...fields]);
  const path = `holdfast.v1.Folders/${method}`;
  return run(client, { path, bucket, key: "", workMs: STEP_WORK_MS, encode: () => request, read: (reply) => new Message(reply) }, renewed(limits));
}

function endedOf({ bucket, linkOf }: FolderCall, bytes: Uint8Array = new Uint8Array()): EndedSharing {
  const ended = new Message(bytes);
  return {
    endedGrants: ended.repeated(1).map((grant) => grantOf(bucket, new Message(grant))),
    endedLinks: ended.repeated(2).map((link) => linkOf(new Message(link))),
    endedHidden: ended.number(3),
  };
}

function moveOf(move: Message): FileMove {
  return { from: move.text(1), to: move.text(2), fromVersion: move.text(3), toVersion: move.text(4) };
}

/** Whether a call failed because the nodes are too old to know it. */
function isUnknownCall(error: unknown): boolean {
  return error instanceof StoreError && error.cause instanceof Refusal && error.cause.grpcStatus === UNIMPLEMENTED;
}
