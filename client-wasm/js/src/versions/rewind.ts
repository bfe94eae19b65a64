/** Versions.Rewind, page by page. A repeated page changes nothing more, so pages are retried like reads. */

import type { CoreHandle } from "../core-host.js";
import { errorOf } from "../errors.js";
import { renewed } from "../limits.js";
import { readDetail } from "../messages.js";
import { encode, Message } from "../protobuf.js";
import { run } from "../run.js";
import type { RewindChange, RewindOptions, RewindResult } from "../version-types.js";
import type { VersionCall } from "../versions.js";
import { text } from "../words.js";
import { flagOf, unixMsOf } from "./arguments.js";

/** Delays hedging: two nodes that work on one page would each report only some of its changes. */
const PAGE_WORK_MS = 15_000;
const COUNTERS = { restore: "restored", delete: "deleted", gone: "gone", fail: "failed" } as const;

interface Page {
  readonly changes: readonly RewindChange[];
  readonly unchanged: number;
  readonly nextToken: string;
  readonly began: Date;
}

/** See `Versions.rewind`. */
export async function rewind({ client, bucket, options, limits }: VersionCall<RewindOptions>, prefix: string, time: Date): Promise<RewindResult> {
  const { onChange, onProgress } = options;
  const scope = encode([[1, bucket], [2, text(prefix, "the prefix")], [3, unixMsOf(time, "the time")]]);
  const dryRun = flagOf(options.dryRun, "dryRun");
  const pageAt = (token: string, isDry: number): Promise<Page> => run(client, {
    path: "holdfast.v1.Versions/Rewind",
    bucket,
    key: "",
    workMs: PAGE_WORK_MS,
    encode: () => [scope, encode([[4, isDry], [5, token]])],
    read: (reply) => pageOf(client.handle, new Message(reply)),
  }, renewed(limits));

  // The time in a retried page is later than the changes of its first attempt, so rewinding to it would not undo them.
  const preview = await pageAt("", 1);
  const result = { restored: 0, deleted: 0, unchanged: 0, gone: 0, failed: 0, began: preview.began };
  onProgress?.({ ...result });
  for (let page = dryRun ? preview : await pageAt("", 0); ; page = await pageAt(page.nextToken, dryRun)) {
    result.unchanged += page.unchanged;
    for (const change of page.changes) {
      result[COUNTERS[change.action]] += 1;
      onChange?.(change);
    }
    onProgress?.({ ...result });
    if (page.nextToken === "") {
      return result;
    }
  }
}

function pageOf(handle: CoreHandle, page: Message): Page {
  const changes = page.repeated(1).map((bytes) => changeOf(handle, new Message(bytes)));
  return { changes, unchanged: page.number(2), nextToken: page.text(3), began: new Date(page.number(4)) };
}

function changeOf(handle: CoreHandle, change: Message): RewindChange {
  const [key, action] = [change.text(1), change.text(2)];
  if (action === "restore") {
    return { key, action, versionId: change.text(3) };
  }
  if (action === "delete" || action === "gone") {
    return { key, action };
  }
  return { key, action: "fail", error: errorOf(readDetail(handle, change.repeated(4).at(-1)), { key }) };
}
