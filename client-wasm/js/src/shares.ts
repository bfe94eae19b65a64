/** The Shares service. A retry finds what its first attempt did, so requests are retried like reads. */

import type { Client } from "./client.js";
import { secondsOf } from "./duration.js";
import type { Limits } from "./limits.js";
import type { ObjectUrls } from "./object-urls.js";
import { encode, type Field, Message } from "./protobuf.js";
import { run } from "./run.js";
import { folderOf, parametersOf, queryOf, resolved } from "./url-query.js";
import type { FolderShareOptions, ImageOptions, IssuedShareLink, ObjectRef, ShareOptions } from "./url-types.js";
import { check, shown, text } from "./words.js";

/** The nodes' limit: ten years. */
const EXPIRES_DAYS_MAX = 3_653;
/** Delays hedging: two concurrent requests would each create a link, and of two that revoke one, the second finds none. */
const CHANGE_WORK_MS = 1_500;

export async function createShare(client: Client, urls: ObjectUrls, object: ObjectRef, options: ShareOptions, limits: Limits): Promise<IssuedShareLink> {
  const { expiresIn, version: given, ...rest } = options;
  const [key, wanted] = resolved(object, given == null ? rest : { ...rest, version: given });
  const { version, ...image } = parametersOf(wanted);
  const fields: Field[] = [
    [1, crypto.getRandomValues(new Uint8Array(16))], [2, urls.bucket], [3, key],
    [4, version], [5, expiresIn === undefined ? 0 : secondsOf(expiresIn, "expiresIn", EXPIRES_DAYS_MAX)], [6, queryOf(image)],
    // An older node ignores `pin`, and binds the link to the version.
    [7, Number(typeof object === "object")],
  ];
  return linkOf(urls, await call(client, urls.bucket, key, "Create", fields, limits));
}

export async function createFolderShare(client: Client, urls: ObjectUrls, prefix: string, options: FolderShareOptions, limits: Limits): Promise<IssuedShareLink> {
  const { expiresIn, list = false } = options;
  check(typeof list === "boolean", `list must be true or false, not ${shown(list)}`);
  const fields: Field[] = [
    [1, crypto.getRandomValues(new Uint8Array(16))], [2, urls.bucket], [3, folderOf(prefix)],
    [4, expiresIn === undefined ? 0 : secondsOf(expiresIn, "expiresIn", EXPIRES_DAYS_MAX)], [5, Number(list)],
  ];
  const image = queryOf(parametersOf(options));
  const reply = image === ""
    ? call(client, urls.bucket, "", "CreateFolder", fields, limits)
    : call(client, urls.bucket, "", "CreateResizedFolder", [[1, encode(fields)], [2, image]], limits);
  return linkOf(urls, await reply);
}

export async function listShares(client: Client, urls: ObjectUrls, method: "List" | "ListAll", prefix: string, limits: Limits): Promise<IssuedShareLink[]> {
  const links: IssuedShareLink[] = [];
  let pageToken = "";
  do {
    const page = await call(client, urls.bucket, "", method, [[1, urls.bucket], [2, text(prefix, "the prefix")], [3, pageToken]], limits);
    links.push(...page.repeated(1).map((bytes) => linkOf(urls, new Message(bytes))));
    pageToken = page.text(2);
  } while (pageToken !== "");
  return links.sort((a, b) => b.created.getTime() - a.created.getTime() || (a.id < b.id ? -1 : 1));
}

export async function revokeShare(client: Client, bucket: string, id: string, limits: Limits): Promise<boolean> {
  const reply = await call(client, bucket, "", "Revoke", [[1, bucket], [2, text(id, "the link's id")]], limits);
  return reply.number(1) === 1;
}

function call(client: Client, bucket: string, key: string, method: string, fields: readonly Field[], limits: Limits): Promise<Message> {
  const request = encode(fields);
  const workMs = method.startsWith("List") ? 0 : CHANGE_WORK_MS;
  return run(client, { path: `holdfast.v1.Shares/${method}`, bucket, key, workMs, encode: () => request, read: (message) => new Message(message) }, limits);
}

export function linkOf(urls: ObjectUrls, share: Message): IssuedShareLink {
  const [key, version, token, expiresMs] = [share.text(2), share.text(3), share.text(4), share.number(7)];
  const [creator, folder] = [share.text(5), share.number(10) === 1];
  // A token covers the version. An open cluster gives neither a token nor a creator.
  const url = folder ? urls.ofFolder(key, token) : urls.of(key, [queryOf(token === "" ? { version } : { token }), share.text(8)]);
  return {
    id: share.text(1),
    key,
    version: version || undefined,
    pinned: share.number(9) === 1,
    folder,
    lists: share.number(11) === 1,
    ...(share.text(8) !== "" && { image: imageOf(share.text(8)) }),
    url: token === "" && creator !== "" ? "" : url,
    creator: creator || undefined,
    created: new Date(share.number(6)),
    expires: expiresMs === 0 ? null : new Date(expiresMs),
  };
}

function imageOf(query: string): ImageOptions {
  return Object.fromEntries([...new URLSearchParams(query)].map(([name, value]) => [name, /^\d+$/.test(value) ? Number(value) : value]));
}
