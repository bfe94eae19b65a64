/** The user's deleted files and folders: restore them, or delete them forever. */

import type { CallOptions, Store, TrashEntry } from "holdfast";
import { ArchiveRestore, Folder, Trash2 } from "lucide-react";
import { useCallback, useMemo, useState } from "react";

import { forEachPath, outcomeOf, throwIfFailed } from "./changes/batch.js";
import { undelete } from "./changes/delete.js";
import { Empty, IconButton, Problem, Spinner } from "./controls.js";
import { KindIcon } from "./kinds.js";
import { folderName, type Library } from "./library.js";
import { type Task, useEndedTaskCount, usePerform } from "./notices.js";
import { isFolder, nameOf, parentOf, trailOf } from "./paths.js";
import { useAsk } from "./questions.js";
import { countText, dayText, itemsText, sizeText } from "./text.js";
import { filesOf, type TrashItem, trashItems } from "./trash-items.js";
import { useFetched } from "./use-async.js";

/** The most deleted keys to show. Each change fetches them all again. */
const KEYS_MAX = 5_000;
/** Each listed key counts towards the user's rate limit, by default 500 a second. A page stays well below that. */
const PAGE_SIZE = 200;

export function Trash({ library }: { library: Library }) {
  const { store, root } = library;
  const endedCount = useEndedTaskCount();
  const [isChanging, setChanging] = useState(false);
  // `useTrash` is live, so it would list the whole trash again and again while a large folder is restored.
  const { value: listing, error } = useFetched(useCallback(async (signal: AbortSignal) => {
    return { endedCount, entries: await listTrash(store, root, { limit: KEYS_MAX + 1, signal }) };
  }, [store, root, endedCount]));
  const items = useMemo(() => trashItems(root, listing?.entries.slice(0, KEYS_MAX) ?? []), [root, listing]);
  const isBusy = isChanging || listing?.endedCount !== endedCount;
  const perform = usePerform();
  const ask = useAsk();

  function change({ text, run }: Task): void {
    setChanging(true);
    perform({ text, run: () => run().finally(() => setChanging(false)) });
  }

  function onRestore(path: string): void {
    change({
      text: `Restoring ${itemsText([path])}…`,
      async run() {
        const result = await forEachPath([path], async () => undelete(store, await keysOf(library, path)));
        return outcomeOf(result, { success: `Restored ${itemsText([path])} to “${folderName(library, parentOf(path))}”.`, verb: "restore" });
      },
    });
  }

  async function onPurge(path: string): Promise<void> {
    const question = { title: `Delete ${itemsText([path])} forever?`, text: "All earlier versions go too. This cannot be undone." };
    if (!await ask({ ...question, action: "Delete forever" })) return;
    change({
      text: `Deleting ${itemsText([path])}…`,
      async run() {
        await purge(store, await keysOf(library, path));
        return { text: `Deleted ${itemsText([path])} forever.` };
      },
    });
  }

  async function onEmpty(): Promise<void> {
    if (!await ask({ title: "Empty the trash?", text: "Everything in it is deleted. This cannot be undone.", action: "Delete forever" })) return;
    change({ text: "Emptying the trash…", run: () => store.trash.empty(root).then(() => ({ text: "Emptied the trash." })) });
  }

  return (
    <>
      <div className="toolbar">
        <h2 className="title">Trash</h2>
        {items.length > 0 && <button type="button" disabled={isBusy} onClick={onEmpty}>Empty trash</button>}
      </div>
      <Problem error={error} />
      <ul id="trash" className="rows" aria-label="Deleted files">
        {items.map((item) => (
          <li key={item.head.key} className="row">
            {isFolder(item.head.key) ? <Folder className="folder" /> : <KindIcon file={item.head} />}
            <Details library={library} item={item} />
            <div className="actions row">
              <button type="button" className="restore" aria-label="Restore" disabled={isBusy} onClick={() => onRestore(item.head.key)}>
                <ArchiveRestore size={18} /><span>Restore</span>
              </button>
              <IconButton icon={Trash2} label="Delete forever" disabled={isBusy} onClick={() => onPurge(item.head.key)} />
            </div>
          </li>
        ))}
      </ul>
      {listing === undefined && !error && <div className="empty row"><Spinner /></div>}
      {listing && listing.entries.length > KEYS_MAX && <p>Only the first {countText(KEYS_MAX, "file")} are shown.</p>}
      {listing?.entries.length === 0 && <Empty icon={Trash2} title="The trash is empty">Deleted files stay here for a while, so you can restore them.</Empty>}
    </>
  );
}

function Details({ library, item }: { library: Library; item: TrashItem }) {
  const { key, deleted, keptUntil } = item.head;
  const files = filesOf(item);
  const size = sizeText(files.reduce((sum, file) => sum + file.size, 0));
  const place = trailOf(library.root, parentOf(key)).map((folder) => folderName(library, folder)).join(" / ");
  return (
    <>
      <div className="grow">
        <div className="name">{nameOf(key)}</div>
        <small className="place">{isFolder(key) && `${countText(files.length, "file")} · `}{size} · from {place}</small>
      </div>
      <small className="dates">
        <span>Deleted {dayText(deleted)}</span> {keptUntil && <span>Kept until {dayText(keptUntil)}</span>}
      </small>
    </>
  );
}

/** The deleted keys of one item. A folder is listed again, since the page may show only a part of it. */
async function keysOf({ store, root }: Library, path: string): Promise<string[]> {
  if (!isFolder(path)) return [path];
  const item = trashItems(root, await listTrash(store, path)).find(({ head }) => head.key === path);
  if (item === undefined) throw new Error("This folder is no longer in the trash.");
  return item.entries.map(({ key }) => key);
}

async function listTrash(store: Store, prefix: string, { limit = Infinity, ...call }: CallOptions & { limit?: number } = {}): Promise<TrashEntry[]> {
  const entries: TrashEntry[] = [];
  for await (const entry of store.trash.list(prefix, { ...call, pageSize: PAGE_SIZE })) {
    if (entries.push(entry) >= limit) break;
  }
  return entries;
}

async function purge(store: Store, keys: readonly string[]): Promise<void> {
  throwIfFailed(await forEachPath(keys, async (key) => {
    // A file that was restored while the question was open must keep its versions.
    if (await store.head(key) !== null) throw new Error(`“${nameOf(key)}” is no longer in the trash.`);
    await store.trash.purge(key);
  }));
}
