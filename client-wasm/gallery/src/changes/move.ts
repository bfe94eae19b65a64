/** Renames and moves files and folders. A folder keeps its grants and links. */

import type { Store, VersionInfo } from "holdfast";
import { renamePrefix } from "holdfast/folders";

import { folderName, isOwn, type Library } from "../library.js";
import type { Outcome, Task } from "../notices.js";
import { isFolder, nameOf, outermost, parentOf } from "../paths.js";
import type { Ask } from "../questions.js";
import { countText, errorText, itemsText } from "../text.js";
import { forEachPath, outcomeOf, throwIfFailed } from "./batch.js";
import { type Sharing, sharingOf, unshareFile } from "./sharing.js";

/** Moves paths one by one, and collects what the user should know about their side effects. */
export class Mover {
  readonly #library: Library;
  readonly #ask: Ask;
  readonly #sharing: readonly Sharing[];
  readonly #remarks = new Set<string>();

  /** `paths` are all that will be moved. */
  static async begin(library: Library, paths: readonly string[], ask: Ask): Promise<Mover> {
    return new Mover(library, await sharingOf(library, paths), ask);
  }

  private constructor(library: Library, sharing: readonly Sharing[], ask: Ask) {
    this.#library = library;
    this.#sharing = sharing;
    this.#ask = ask;
  }

  /** Resolves to false if the user declines to merge two folders. A file never replaces another. */
  async move({ from, to }: { from: string; to: string }): Promise<boolean> {
    if (!isFolder(from)) {
      await this.#moveFile(from, to);
    } else if (await this.#mayMoveFolderTo(to)) {
      await this.#moveFolder(from, to);
    } else {
      return false;
    }
    if (isOwn(this.#library)) {
      await this.#purgeCopies(from, to).catch((error: unknown) => this.#remarks.add(`Copies remain in the trash: ${errorText(error)}`));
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
  async #mayMoveFolderTo(to: string): Promise<boolean> {
    const { objects } = await this.#library.store.listPage(to, { pageSize: 1 });
    if (objects.length === 0) return true;
    return this.#ask({
      title: `Merge with “${nameOf(to)}”?`,
      text: "A folder of this name exists. Everybody with access to it will see these files.",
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
   * A move leaves each old key in the trash, where it would look deleted and count towards the quota. This purges the keys
   * whose only version is now at the new path. A key with earlier versions stays, because those do not move.
   */
  async #purgeCopies(from: string, to: string): Promise<void> {
    const { store } = this.#library;
    const histories = await historiesOf(store, from);
    const movedHashes = await hashesOf(store, to);
    throwIfFailed(await forEachPath([...histories.keys()], async (key) => {
      const [marker, version, ...earlier] = histories.get(key) ?? [];
      if (!marker?.deleteMarker || version === undefined || version.deleteMarker) return;
      if (version.hash !== movedHashes.get(to + key.slice(from.length))) return;
      if (earlier.length > 0) {
        this.#remarks.add("Earlier versions are in the trash, under the old name.");
        return;
      }
      // By id, so that a concurrent upload is safe. The marker goes last, or the file would reappear.
      await store.versions.purge(key, version.versionId);
      await store.versions.purge(key, marker.versionId);
    }));
  }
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
  const mover = await Mover.begin(library, paths, ask);
  const moved: string[] = [];
  const { failures } = await forEachPath(paths, async (from) => {
    const to = target + from.slice(parentOf(from).length);
    if (await mover.move({ from, to })) moved.push(to);
  });
  if (moved.length + failures.length === 0) return undefined;
  if (moved.length > 0) onMoved(moved);
  const success = mover.report(`Moved ${itemsText(moved)} to “${folderName(library, target)}”.`);
  return outcomeOf({ done: moved, failures }, { success, verb: "move" });
}

/** The versions of a file, or of each file in a folder, newest first. */
async function historiesOf(store: Store, path: string): Promise<Map<string, VersionInfo[]>> {
  const histories = new Map<string, VersionInfo[]>();
  for await (const version of isFolder(path) ? store.versions.listAll(path) : store.versions.list(path)) {
    const history = histories.get(version.key) ?? [];
    history.push(version);
    histories.set(version.key, history);
  }
  return histories;
}

/** The hash of a file, or of each file in a folder, by key. */
async function hashesOf(store: Store, path: string): Promise<Map<string, string>> {
  const hashes = new Map<string, string>();
  for await (const object of isFolder(path) ? store.list(path) : [await store.head(path)]) {
    if (object !== null) hashes.set(object.key, object.hash);
  }
  return hashes;
}
