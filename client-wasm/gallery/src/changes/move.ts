/** Renames and moves files and folders. A folder keeps its grants and links. */

import { ConditionFailedError, type Store } from "holdfast";
import { renamePrefix } from "holdfast/folders";

import { findRecord, hashesOf, historiesOf, purgeRecord } from "../deletions.js";
import { folderName, isOwn, type Library } from "../library.js";
import type { Outcome, Task } from "../notices.js";
import { covers, isFolder, nameOf, outermost, parentOf } from "../paths.js";
import type { Ask } from "../questions.js";
import { countText, errorText, itemsText } from "../text.js";
import { forEachItem, forEachPath, outcomeOf } from "./batch.js";
import { type Sharing, sharedNameQuestion, sharedText, sharingOf, unshareFile } from "./sharing.js";

interface Move {
  readonly from: string;
  readonly to: string;
}

interface MoverState {
  readonly library: Library;
  readonly ask: Ask;
  /** The grants and links on the old paths and inside them. */
  readonly sharing: readonly Sharing[];
  /** The grants and links on the new paths and inside them. */
  readonly targetSharing: readonly Sharing[];
}

/** Moves paths one by one, and collects what the user should know about their side effects. */
export class Mover {
  readonly #library: Library;
  readonly #ask: Ask;
  readonly #sharing: readonly Sharing[];
  readonly #targetSharing: readonly Sharing[];
  readonly #remarks = new Set<string>();

  /** `moves` must hold every later argument of `move`. */
  static async begin({ library, moves, ask }: { library: Library; moves: readonly Move[]; ask: Ask }): Promise<Mover> {
    const sharing = await sharingOf(library, moves.map(({ from }) => from));
    const targetSharing = await sharingOf(library, moves.map(({ to }) => to));
    return new Mover({ library, ask, sharing, targetSharing });
  }

  private constructor({ library, ask, sharing, targetSharing }: MoverState) {
    this.#library = library;
    this.#sharing = sharing;
    this.#targetSharing = targetSharing;
    this.#ask = ask;
  }

  /** Resolves to false if the user declines to merge two folders, or to use a shared name. A file never replaces another. */
  async move({ from, to }: Move): Promise<boolean> {
    if (!await this.#mayMove({ from, to })) return false;
    const originals = isOwn(this.#library) ? await currentVersionIds(this.#library.store, from) : new Map<string, string>();
    await (isFolder(from) ? this.#moveFolder(from, to) : this.#moveFile(from, to));
    if (originals.size > 0) {
      await this.#purgeOriginals({ from, to, originals }).catch((error: unknown) => {
        this.#remarks.add(`Copies remain in the trash: ${errorText(error)}`);
      });
    }
    return true;
  }

  /** `text`, followed by the side effects so far. */
  report(text: string): string {
    return [text, ...this.#remarks].join(" ");
  }

  async #moveFile(from: string, to: string): Promise<void> {
    await this.#library.store.rename(from, to, { ifNoneMatch: "*" });
    await unshareFile(this.#sharing, from);
    if (this.#sharing.some(({ path }) => path === from)) {
      this.#remarks.add("The sharing of single files has ended.");
    }
  }

  /** Merging also continues an interrupted move. */
  async #mayMove({ from, to }: Move): Promise<boolean> {
    const sharing = this.#targetSharing.filter(({ path }) => covers(to, path));
    const isMerge = isFolder(to) && (await this.#library.store.listPage(to, { pageSize: 1 })).objects.length > 0;
    if (!isMerge) return sharing.length === 0 || this.#ask(sharedNameQuestion(this.#library, sharing));

    await renamePrefix(this.#library.store, from, to, { dryRun: true }).catch((error: unknown) => {
      throw error instanceof ConditionFailedError ? mergeError(error, to) : error;
    });
    const shared = sharing.length > 0 ? ` ${sharedText(this.#library, sharing)}` : "";
    return this.#ask({
      title: `Merge with “${nameOf(to)}”?`,
      text: `A folder of this name exists. Everybody with access to it will see these files.${shared}`,
      action: "Merge",
    });
  }

  async #moveFolder(from: string, to: string): Promise<void> {
    const { remaining, endedGrants, endedLinks, endedHidden } = await renamePrefix(this.#library.store, from, to);
    if (endedGrants.length + endedLinks.length + endedHidden > 0) {
      this.#remarks.add("Some sharing could not move, and has ended.");
    }
    if (remaining > 0) {
      throw new Error(`${countText(remaining, "file")} arrived in the old folder meanwhile. Repeat this to move the rest.`);
    }
  }

  /**
   * A move leaves each old key in the trash, where it would look deleted and count towards the quota. This purges the versions
   * that were moved, and nothing that was in the trash before. A file with earlier versions stays, because those do not move.
   */
  async #purgeOriginals({ from, to, originals }: { from: string; to: string; originals: ReadonlyMap<string, string> }): Promise<void> {
    const { store } = this.#library;
    const histories = await historiesOf(store, from);
    const movedHashes = await hashesOf(store, to);
    await forEachItem([...originals], async ([key, versionId]) => {
      const record = findRecord(histories.get(key), versionId);
      if (record === undefined || record.file.hash !== movedHashes.get(to + key.slice(from.length))) return;
      if (record.earlier.length > 0 && !isFolder(key)) {
        this.#remarks.add("Earlier versions are in the trash, under the old name.");
        return;
      }
      await purgeRecord(store, record);
    });
  }
}

/** What a move does to the sharing of single files. Only the owner can end it. */
export function fileSharingText(library: Library): string {
  if (isOwn(library)) return "A file that is shared on its own stops being shared.";
  return "If the owner has shared a file on its own, that sharing stays on the old name, and works again if the file returns there.";
}

interface MoveRequest {
  readonly library: Library;
  readonly paths: readonly string[];
  /** The folder that receives the paths. */
  readonly target: string;
  readonly ask: Ask;
  /** Called with the new paths, if anything has moved. */
  onMoved(paths: readonly string[]): void;
}

export function moveTask(request: MoveRequest): Task {
  const paths = outermost(request.paths).filter((path) => parentOf(path) !== request.target);
  return { text: `Moving ${itemsText(paths)}…`, run: () => moveAll({ ...request, paths }) };
}

async function moveAll({ library, paths, target, ask, onMoved }: MoveRequest): Promise<Outcome | undefined> {
  const newPathOf = (from: string): string => target + from.slice(parentOf(from).length);
  const mover = await Mover.begin({ library, moves: paths.map((from) => ({ from, to: newPathOf(from) })), ask });
  const moved: string[] = [];
  const { failures } = await forEachPath(paths, async (from) => {
    const to = newPathOf(from);
    if (await mover.move({ from, to })) moved.push(to);
  });
  if (moved.length + failures.length === 0) return undefined;
  if (moved.length > 0) onMoved(moved);
  const success = mover.report(`Moved ${itemsText(moved)} to “${folderName(library, target)}”.`);
  return outcomeOf({ done: moved, failures }, { success, verb: "move" });
}

/** Explains why a node refuses to merge a folder into `to`. */
function mergeError(cause: ConditionFailedError, to: string): Error {
  const reason = cause.currentVersion === null
    ? `its people and links would also reach the files that are already in “${nameOf(to)}”. Stop sharing it first, or choose another name.`
    : `“${nameOf(to)}” has a different file of the same name${cause.key && !isFolder(cause.key) ? `, “${nameOf(cause.key)}”` : ""}. Rename one of the two first.`;
  return new Error(`This folder cannot be merged: ${reason}`, { cause });
}

/** The current version of a file, or of each key in a folder. */
async function currentVersionIds(store: Store, path: string): Promise<Map<string, string>> {
  const ids = new Map<string, string>();
  for (const [key, [newest]] of await historiesOf(store, path)) {
    if (newest?.deleteMarker === false) ids.set(key, newest.versionId);
  }
  return ids;
}
