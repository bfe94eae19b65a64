/** Restores an item of the trash: the versions that the page showed, even if their names were reused since. */

import type { Store } from "holdfast";

import { type DeletionRecord, findRecord, type Histories, historiesOf, purgeRecord } from "../deletions.js";
import { folderName, type Library } from "../library.js";
import type { Outcome } from "../notices.js";
import { isFolder, nameOf, numberedPath, parentOf } from "../paths.js";
import type { Ask } from "../questions.js";
import { countText, itemsText } from "../text.js";
import type { TrashItem } from "../trash-items.js";
import { forEachItem, forEachPath, outcomeOf } from "./batch.js";
import { exposureQuestion, sharingOver } from "./sharing.js";

interface Restoration {
  readonly record: DeletionRecord;
  /** The file's own key, or a numbered one if another file has that. */
  readonly target: string;
}

export async function restoreItem(library: Library, item: TrashItem, ask: Ask): Promise<Outcome | undefined> {
  const { store } = library;
  const path = item.head.key;
  let restorations = await plan(store, item);
  const sharing = await sharingOver(library, restorations.map(({ target }) => target));
  if (sharing.length > 0) {
    if (!await ask(exposureQuestion(library, [path], sharing))) return undefined;
    // A name may have been reused while the question was open.
    restorations = await plan(store, item);
  }

  const result = await forEachPath([path], () => forEachItem(restorations, (restoration) => restore(store, restoration)));
  const success = `Restored ${itemsText([path])} to “${folderName(library, parentOf(path))}”.${renamedText(restorations)}`;
  return outcomeOf(result, { success, verb: "restore" });
}

async function plan(store: Store, { head, entries }: TrashItem): Promise<Restoration[]> {
  const histories = await historiesOf(store, head.key);
  const claimed = new Set(entries.map(({ key }) => key));
  const restorations: Restoration[] = [];
  for (const { key, versionId } of entries) {
    const record = findRecord(histories.get(key), versionId);
    if (record === undefined) throw new Error(`“${nameOf(key)}” is no longer in the trash.`);
    // A folder merges with a newer one of its name.
    const needsNumber = !isFolder(key) && isInUse(histories, key);
    restorations.push({ record, target: needsNumber ? await claimNumberedKey(store, key, claimed) : key });
  }
  return restorations;
}

async function restore(store: Store, { record, target }: Restoration): Promise<void> {
  const { key, versionId, contentType, metadata, reused } = record.file;
  if (reused === undefined) {
    await store.trash.undelete(key);
    return;
  }

  if (isFolder(key)) {
    if (await store.head(key) === null) await store.put(key, "");
  } else if (target === key) {
    await store.versions.restore(key, versionId, { ifNoneMatch: "*" });
  } else {
    const bytes = await (await store.versions.get(key, versionId)).arrayBuffer();
    await store.put(target, bytes, { ifNoneMatch: "*", contentType, metadata });
  }
  // The file is a copy now. Its earlier versions, if it has any, stay in the trash under the markers.
  await purgeRecord(store, { ...record, earlier: [], markers: record.earlier.length > 0 ? [] : record.markers });
}

function isInUse(histories: Histories, key: string): boolean {
  return histories.get(key)?.[0]?.deleteMarker === false;
}

async function claimNumberedKey(store: Store, key: string, claimed: Set<string>): Promise<string> {
  for (let number = 2; ; number++) {
    const path = numberedPath(key, number);
    if (claimed.has(path) || await store.head(path) !== null) continue;
    claimed.add(path);
    return path;
  }
}

function renamedText(restorations: readonly Restoration[]): string {
  const renamed = restorations.filter(({ record, target }) => target !== record.file.key);
  const [first] = renamed;
  if (first === undefined) return "";
  if (renamed.length > 1) return ` ${countText(renamed.length, "file")} got a number, because their names are taken.`;
  return ` “${nameOf(first.record.file.key)}” is taken, so the file is now “${nameOf(first.target)}”.`;
}
