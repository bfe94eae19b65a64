/** Moves files and folders to the trash, and undoes that. */

import type { Store } from "holdfast";

import { hashesOf, historiesOf } from "../deletions.js";
import { isOwn, type Library } from "../library.js";
import type { Outcome, Task } from "../notices.js";
import { isFolder, nameOf, outermost } from "../paths.js";
import type { Ask, Question } from "../questions.js";
import { itemsText } from "../text.js";
import { forEachItem, forEachPath, outcomeOf } from "./batch.js";
import { exposureQuestion, type Sharing, sharingOf, sharingOver, unshareFile } from "./sharing.js";

interface DeleteRequest {
  readonly library: Library;
  readonly paths: readonly string[];
  readonly ask: Ask;
  /** Called once any of the paths is gone. */
  onDeleted(): void;
  onUndone(): void;
}

/** The paths that are being deleted. A double click must not split a folder's files between two offers to undo. */
const deleting = new Set<string>();

export function deleteTask(request: DeleteRequest): Task {
  const paths = outermost(request.paths).filter((path) => !deleting.has(path));

  async function run(): Promise<Outcome | undefined> {
    if (paths.length === 0) return undefined;
    for (const path of paths) deleting.add(path);
    try {
      return await deleteAll({ ...request, paths });
    } finally {
      for (const path of paths) deleting.delete(path);
    }
  }

  return { text: `Deleting ${itemsText(outermost(request.paths))}…`, run };
}

async function deleteAll({ library, paths, ask, onDeleted, onUndone }: DeleteRequest): Promise<Outcome | undefined> {
  const { store } = library;
  const [sharing, sharingAround] = await Promise.all([sharingOf(library, paths), sharingOver(library, paths)]);
  const question = questionFor(library, paths, sharing);
  if (question !== undefined && !await ask(question)) return undefined;

  // "Undo" restores exactly these keys, and none that was in the trash before.
  const hashesByPath = new Map<string, ReadonlyMap<string, string>>();
  const result = await forEachPath(paths, async (path) => {
    const hashes = await hashesOf(store, path);
    if (isFolder(path)) {
      await store.deletePrefix(path);
    } else {
      await unshareFile(sharing, path);
      if (!await store.delete(path)) return;
    }
    hashesByPath.set(path, hashes);
  });
  if (result.done.length > 0) onDeleted();
  // Somebody else may have been first.
  const done = result.done.filter((path) => hashesByPath.get(path)?.size);
  if (done.length + result.failures.length === 0) return undefined;

  const success = `Moved ${itemsText(done)} to ${isOwn(library) ? "the" : "the owner's"} trash.`;
  const outcome = outcomeOf({ ...result, done }, { success, verb: "delete" });

  async function undo(): Promise<Outcome | undefined> {
    const present = await sharingOver(library, [...hashesByPath.values()].flatMap((hashes) => [...hashes.keys()]));
    const added = present.filter(({ id, path }) => !sharingAround.some((earlier) => earlier.id === id && earlier.path === path));
    if (added.length > 0 && !await ask(exposureQuestion(library, done, added))) return undefined;
    const restored = await forEachPath(done, (path) => undelete(store, path, hashesByPath.get(path) ?? new Map()));
    onUndone();
    return outcomeOf(restored, { success: `Restored ${itemsText(restored.done)}.`, verb: "restore" });
  }
  return isOwn(library) && done.length > 0 ? { ...outcome, undo: { text: "Restoring…", run: undo } } : outcome;
}

/** A delete needs no question if "Undo" brings everything back. */
function questionFor(library: Library, paths: readonly string[], sharing: readonly Sharing[]): Question | undefined {
  const question = { title: `Delete ${itemsText(paths)} for everybody?`, action: "Move to trash" };
  if (!isOwn(library)) {
    const aboutFiles = paths.every(isFolder) ? "" : " If the owner has shared a file on its own, that sharing works again after a restore.";
    return { ...question, text: `Only the owner can restore files from the trash.${aboutFiles}` };
  }
  if (sharing.length > 0) {
    return { ...question, text: "People lose their access, and links stop working. Restoring the files does not share them again." };
  }
  return undefined;
}

/** Undeletes the keys of `hashes`, unless a key's last deletion is of other bytes by now. */
async function undelete(store: Store, path: string, hashes: ReadonlyMap<string, string>): Promise<void> {
  const histories = await historiesOf(store, path);
  await forEachItem([...hashes], async ([key, hash]) => {
    const last = histories.get(key)?.find((version) => !version.deleteMarker);
    if (last === undefined) throw new Error(`“${nameOf(key)}” is no longer in the trash.`);
    if (!last.current && last.hash !== hash) {
      throw new Error(`Another “${nameOf(key)}” was deleted since. Choose one in the trash.`);
    }
    await store.trash.undelete(key);
  });
}
