/** The Grants service. A repeated request does no harm, so they are hedged and retried like reads. */

import { secondsOf } from "./duration.js";
import type { Grant, GrantRole, Group, InviteOptions, Recipient, WhoAmI } from "./grant-types.js";
import type { GrantCall } from "./grants.js";
import { renewed } from "./limits.js";
import { plainRead } from "./operation.js";
import { encode, type Field, Message } from "./protobuf.js";
import { run } from "./run.js";
import type { ObjectRef } from "./url-types.js";
import { check, shown, text } from "./words.js";

/** The nodes' limit: ten years. */
const EXPIRES_DAYS_MAX = 3_653;
/** Delays hedging: of two requests that revoke one grant, the second finds none, and two that set its role race. */
const CHANGE_WORK_MS = 1_500;
/** In the order of their field numbers. */
const RECIPIENT_FIELDS = ["user", "email", "claim", "value"];

/** Without `to`, an invitation. */
export async function createGrant(call: GrantCall<InviteOptions>, path: ObjectRef, to?: Recipient): Promise<Grant> {
  const { role, expiresIn, issuer = "" } = call.options;
  checkRole(role);
  const { key, version } = typeof path === "object" && path !== null ? path : { key: path, version: "" };
  const fields: Field[] = [
    [1, crypto.getRandomValues(new Uint8Array(16))], [2, call.bucket], [3, text(key, "the path")], [4, role],
    [6, expiresIn === undefined ? 0 : secondsOf(expiresIn, "expiresIn", EXPIRES_DAYS_MAX)],
    [7, role === "viewer" ? text(version, "the object's version") : ""], [8, text(issuer, "the issuer")],
  ];
  return grantOf(call.bucket, await send(call, "Create", to === undefined ? fields : [...fields, [5, encodeRecipient(to)]]));
}

export async function acceptGrant(call: GrantCall, invitation: string): Promise<Grant> {
  return grantOf(call.bucket, await send(call, "Accept", [[1, call.bucket], [2, text(invitation, "the invitation")]]));
}

export async function listGrants(call: GrantCall, prefix: string): Promise<Grant[]> {
  const grants: Grant[] = [];
  for await (const grant of eachGrant(call, "List", prefix)) {
    grants.push(grant);
  }
  return grants.sort((a, b) => b.created.getTime() - a.created.getTime() || (a.id < b.id ? -1 : 1));
}

export async function* eachGrant(call: GrantCall, method: "List" | "Received", prefix: string): AsyncGenerator<Grant> {
  let pageToken = "";
  do {
    const page = await send({ ...call, limits: renewed(call.limits) }, method, [[1, call.bucket], [2, text(prefix, "the prefix")], [3, pageToken]]);
    yield* page.repeated(1).map((bytes) => grantOf(call.bucket, new Message(bytes)));
    pageToken = page.text(2);
  } while (pageToken !== "");
}

export async function revokeGrant(call: GrantCall, id: string): Promise<boolean> {
  return (await send(call, "Revoke", [[1, call.bucket], [2, text(id, "the grant's id")]])).number(1) === 1;
}

export async function setGrantRole(call: GrantCall, id: string, role: GrantRole): Promise<Grant> {
  checkRole(role);
  const fields: Field[] = [[1, crypto.getRandomValues(new Uint8Array(16))], [2, call.bucket], [3, text(id, "the grant's id")], [4, role]];
  return grantOf(call.bucket, await send(call, "SetRole", fields));
}

export async function whoami(call: GrantCall): Promise<WhoAmI> {
  const reply = await send(call, "WhoAmI", [[1, call.bucket]]);
  return {
    kind: reply.text(1) as WhoAmI["kind"],
    ...nonEmpty(reply, { owner: 2, issuer: 3, user: 4, email: 5, emailProblem: 9 }),
    groups: reply.repeated(6).map((bytes) => recipientOf(bytes) as Group),
    expires: expiryOf(reply.number(7)),
    enforced: reply.number(8) === 1,
  };
}

function send({ client, bucket, limits }: GrantCall, method: string, fields: readonly Field[]): Promise<Message> {
  const request = encode(fields);
  const encoding = ["List", "Received", "WhoAmI"].includes(method) ? plainRead(request) : { encode: () => request };
  const workMs = method === "Revoke" || method === "SetRole" ? CHANGE_WORK_MS : 0;
  return run(client, { path: `holdfast.v1.Grants/${method}`, bucket, key: "", workMs, ...encoding, read: (message) => new Message(message) }, limits);
}

function checkRole(role: GrantRole): void {
  check(role === "viewer" || role === "editor", `role must be "viewer" or "editor", not ${shown(role)}`);
}

function encodeRecipient(to: Recipient): Uint8Array {
  const given = Object.entries(to).filter(([, value]) => value !== undefined);
  const isOne = ["user", "email", "claim,value"].includes(given.map(([name]) => name).sort().join());
  check(isOne && given.every(([, value]) => value !== ""), "to must be { user }, { email } or { claim, value }, without empty strings");
  return encode(given.map(([name, value]) => [RECIPIENT_FIELDS.indexOf(name) + 1, text(value, `to.${name}`)]));
}

function recipientOf(bytes: Uint8Array): Recipient {
  return nonEmpty(new Message(bytes), { user: 1, email: 2, claim: 3, value: 4 }) as Recipient;
}

export function grantOf(bucket: string, grant: Message): Grant {
  return {
    id: grant.text(1),
    bucket,
    path: grant.text(2),
    role: grant.text(3) as GrantRole,
    to: grant.repeated(4).map(recipientOf)[0] ?? null,
    issuer: grant.text(10),
    creator: grant.text(5),
    created: new Date(grant.number(6)),
    expires: expiryOf(grant.number(7)),
    pinned: grant.number(8) === 1,
    ...nonEmpty(grant, { invitation: 9, creatorEmail: 11, acceptedEmail: 12, pinnedHash: 13 }),
  };
}

function nonEmpty<Name extends string>(message: Message, fields: Record<Name, number>): Partial<Record<Name, string>> {
  return Object.fromEntries(Object.entries<number>(fields).map(([name, field]) => [name, message.text(field)]).filter(([, value]) => value));
}

function expiryOf(unixMs: number): Date | null {
  return unixMs === 0 ? null : new Date(unixMs);
}
