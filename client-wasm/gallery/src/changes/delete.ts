/** Moves files and folders to the trash, and undoes that. */

import type { Store } from "holdfast";

import { isOwn, type Library } from "../library.js";
import type { Outcome, Task } from "../notices.js";
import { isFolder, outermost } from "../paths.js";
import type { Ask, Question } from "../questions.js";
import { itemsText } from "../text.js";
import { forEachPath, outcomeOf, throwIfFailed } from "./batch.js";
import { type Sharing, sharingOf, unshareFile } from "./sharing.js";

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
  const sharing = await sharingOf(library, paths);
  const question = questionFor(library, paths, sharing);
  if (question !== undefined && !await ask(question)) return undefined;

  // "Undo" restores exactly these keys, and none that was in the trash before.
  const keysByPath = new Map<string, readonly string[]>();
  const result = await forEachPath(paths, async (path) => {
    if (isFolder(path)) {
      keysByPath.set(path, await keysUnder(store, path));
      await store.deletePrefix(path);
    } else {
      await unshareFile(sharing, path);
      keysByPath.set(path, await store.delete(path) ? [path] : []);
    }
  });
  if (result.done.length > 0) onDeleted();
  // Somebody else may have been first.
  const done = result.done.filter((path) => keysByPath.get(path)?.length);
  if (done.length + result.failures.length === 0) return undefined;

  const success = `Moved ${itemsText(done)} to ${isOwn(library) ? "the" : "the owner's"} trash.`;
  const outcome = outcomeOf({ ...result, done }, { success, verb: "delete" });

  async function undo(): Promise<Outcome> {
    const restored = await forEachPath(done, (path) => undelete(store, keysByPath.get(path) ?? []));
    onUndone();
    return outcomeOf(restored, { success: `Restored ${itemsText(restored.done)}.`, verb: "restore" });
  }
  return isOwn(library) && done.length > 0 ? { ...outcome, undo: { text: "Restoring…", run: undo } } : outcome;
}

/** Restores as many of `keys` as possible, and then rejects with the first failure. */
export async function undelete(store: Store, keys: readonly string[]): Promise<void> {
  throwIfFailed(await forEachPath(keys, (key) => store.trash.undelete(key)));
}

/** A delete needs no question if "Undo" brings everything back. */
function questionFor(library: Library, paths: readonly string[], sharing: readonly Sharing[]): Question | undefined {
  const question = { title: `Delete ${itemsText(paths)} for everybody?`, action: "Move to trash" };
  if (!isOwn(library)) {
    return { ...question, text: "Only the owner can restore files from the trash." };
  }
  if (sharing.length > 0) {
    return { ...question, text: "People lose their access, and links stop working. Restoring the files does not share them again." };
  }
  return undefined;
}

async function keysUnder(store: Store, folder: string): Promise<string[]> {
  const keys = [];
  for await (const { key } of store.list(folder)) {
    keys.push(key);
  }
  return keys;
}
