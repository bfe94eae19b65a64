/** Single pages of Versions.List and Versions.ListTrash. The empty cursor asks for the first. */

import type { CoreHandle } from "../core-host.js";
import { scopeOf } from "../list.js";
import { encode, Message } from "../protobuf.js";
import { run } from "../run.js";
import type { CursorPage, ListOptions } from "../types.js";
import type { ObjectVersion, TrashEntry, TrashPage, VersionInfo } from "../version-types.js";
import type { VersionCall } from "../versions.js";
import { check, text } from "../words.js";
import { versionInfoOf } from "./version-info.js";

export function versionsOfKey(call: VersionCall<ListOptions>, key: string, cursor: string): Promise<CursorPage<VersionInfo>> {
  check(text(key, "the key") !== "", "the key is empty: versions.listAll() lists a prefix");
  return page(call, "List", { prefix: "", key, cursor }, (reply) => entriesOf(call.client.handle, reply, versionInfoOf));
}

export function versionsUnder(call: VersionCall<ListOptions>, prefix: string, cursor: string): Promise<CursorPage<VersionInfo>> {
  return page(call, "List", { prefix, key: "", cursor }, (reply) => entriesOf(call.client.handle, reply, versionInfoOf));
}

export function trashUnder(call: VersionCall<ListOptions>, prefix: string, cursor: string): Promise<CursorPage<TrashEntry> & TrashPage> {
  return page(call, "ListTrash", { prefix, key: "", cursor }, (reply) => ({
    ...entriesOf(call.client.handle, reply, trashEntryOf),
    versioning: (reply.text(4) || undefined) as TrashPage["versioning"],
  }));
}

function page<Page>(
  { client, bucket, options, limits }: VersionCall<ListOptions>,
  method: string,
  { prefix, key, cursor }: Readonly<Record<"prefix" | "key" | "cursor", string>>,
  pageOf: (reply: Message) => Page,
): Promise<Page> {
  const scope = scopeOf(bucket, prefix, options);
  return run(client, {
    path: `holdfast.v1.Versions/${method}`,
    bucket,
    key,
    encode: (core) => [core.listRequest(...scope, cursor, options.pageSize ?? 0), encode(key === "" ? [] : [[6, key]])],
    read: (reply) => pageOf(new Message(reply)),
  }, limits);
}

function entriesOf<Entry>(handle: CoreHandle, reply: Message, entryOf: (handle: CoreHandle, bytes: Uint8Array) => Entry): CursorPage<Entry> {
  return { objects: reply.repeated(1).map((entry) => entryOf(handle, entry)), prefixes: reply.texts(2), cursor: reply.text(3) || null };
}

function trashEntryOf(handle: CoreHandle, bytes: Uint8Array): TrashEntry {
  const entry = new Message(bytes);
  const version = versionInfoOf(handle, entry.repeated(1).at(-1) ?? new Uint8Array()) as ObjectVersion;
  const keptUntilMs = entry.number(3);
  return { ...version, deleted: new Date(entry.number(2)), keptUntil: keptUntilMs === 0 ? null : new Date(keptUntilMs) };
}
