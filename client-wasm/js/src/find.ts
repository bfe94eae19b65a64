/** `store.find`: continues a node's bounded scans, and merges their results. */

import type { Client } from "./client.js";
import type { Limits } from "./limits.js";
import { infoOf, readList } from "./messages.js";
import { plainRead } from "./operation.js";
import { encode, Message } from "./protobuf.js";
import { run } from "./run.js";
import type { FindOptions, FindResult, ObjectInfo } from "./types.js";
import { check, shown, text } from "./words.js";

/** The nodes' default and limit. */
const [LIMIT, LIMIT_MAX] = [50, 1_000];
/** Bounds the cost of one call. */
const SCANNED_MAX = 500_000;
/** A node scans for this long before it answers. */
const SCAN_WORK_MS = 2_000;

export async function find(client: Client, bucket: string, prefix: string, options: FindOptions, limits: Limits): Promise<FindResult> {
  const { sort = "key", limit = LIMIT, name = "" } = options;
  check(sort === "key" || sort === "newest", `sort must be "key" or "newest", not ${shown(sort)}`);
  check(Number.isInteger(limit) && limit >= 1 && limit <= LIMIT_MAX, `limit must be a whole number from 1 to ${LIMIT_MAX}, not ${shown(limit)}`);
  const read = (bytes: Uint8Array): [Message, ObjectInfo[]] => {
    const reply = new Message(bytes);
    return [reply, readList(client.handle, encode(reply.repeated(1).map((info) => [1, info]))).objects.map(infoOf)];
  };
  const objects: ObjectInfo[] = [];
  for (let cursor = "", scanned = 0; scanned < SCANNED_MAX;) {
    const wanted = sort === "key" ? limit - objects.length : limit;
    const request = encode([[1, bucket], [2, text(prefix, "the prefix")], [3, sort], [4, wanted], [5, text(name, "name")], [6, cursor]]);
    const [reply, found] = await run(client, { path: "holdfast.v1.Search/Find", bucket, key: "", workMs: SCAN_WORK_MS, ...plainRead(request), read }, limits);
    objects.push(...found);
    if (sort === "newest") {
      // Later answers have later keys, so a stable sort breaks ties by key.
      objects.sort((a, b) => b.modified.getTime() - a.modified.getTime()).splice(limit);
    }
    cursor = reply.text(2);
    scanned += reply.number(3);
    if (cursor === "" || (sort === "key" && objects.length >= limit)) {
      return { objects, complete: true };
    }
  }
  return { objects, complete: false };
}
