/** Deletes items of the trash forever: exactly the versions that the page showed and the question counted. */

import type { Store } from "holdfast";

import { type DeletionRecord, findRecord, historiesOf, historyOf, purgeRecord } from "../deletions.js";
import type { Outcome } from "../notices.js";
import { isFolder, nameOf } from "../paths.js";
import type { Ask } from "../questions.js";
import { countText } from "../text.js";
import type { TrashItem } from "../trash-items.js";
import { forEachItem } from "./batch.js";

/** The most files that the question names. More would push its buttons off a phone's screen. */
const NAMES_MAX = 5;

interface PurgeRequest {
  readonly store: Store;
  readonly items: readonly TrashItem[];
  readonly ask: Ask;
  /** The question's title. */
  readonly title: string;
  readonly success: string;
}

export async function purgeItems({ store, items, ask, title, success }: PurgeRequest): Promise<Outcome | undefined> {
  const records: DeletionRecord[] = [];
  await forEachItem(items, async ({ head, entries }) => {
    const histories = await historiesOf(store, head.key);
    for (const { key, versionId } of entries) {
      const record = findRecord(histories.get(key), versionId);
      if (record === undefined) throw goneError(key);
      records.push(record);
    }
  });
  const text = `This deletes ${lossText(records)}${namesText(records)}. It cannot be undone.`;
  if (!await ask({ title, text, action: "Delete forever" })) return undefined;

  await forEachItem(records, async (record) => {
    const { key, versionId } = record.file;
    // A file that was restored while the question was open must keep its versions.
    const present = findRecord(await historyOf(store, key), versionId);
    if (present === undefined) throw goneError(key);
    const counted = new Set(record.earlier.map((version) => version.versionId));
    if (present.earlier.some((version) => !counted.has(version.versionId))) {
      throw new Error(`The versions of “${nameOf(key)}” have changed, so it stays in the trash.`);
    }
    await purgeRecord(store, present);
  });
  return { text: success };
}

/** Such as "2 files and 1 earlier version". */
function lossText(records: readonly DeletionRecord[]): string {
  const files = records.filter(({ file }) => !isFolder(file.key));
  if (files.length === 0) return countText(records.length, "empty folder");
  const earlierCount = files.reduce((sum, { earlier }) => sum + earlier.length, 0);
  return countText(files.length, "file") + (earlierCount > 0 ? ` and ${countText(earlierCount, "earlier version")}` : "");
}

/** Such as ": “a.txt”, “b.txt” and 3 more". The most recently deleted files come first. */
function namesText(records: readonly DeletionRecord[]): string {
  const files = records.map(({ file }) => file).filter(({ key }) => !isFolder(key));
  if (files.length === 0) return "";
  files.sort((a, b) => b.deleted.getTime() - a.deleted.getTime());
  const names = files.slice(0, NAMES_MAX).map(({ key }) => `“${nameOf(key)}”`);
  const restCount = files.length - names.length;
  return `: ${names.join(", ")}${restCount > 0 ? ` and ${restCount.toLocaleString("en")} more` : ""}`;
}

function goneError(key: string): Error {
  return new Error(`“${nameOf(key)}” is no longer in the trash.`);
}
