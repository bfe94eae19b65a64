/** The user's deleted files and folders: restore them, or delete them forever. */

import { ArchiveRestore, Folder, Trash2 } from "lucide-react";
import { useCallback, useMemo, useState } from "react";

import { purgeItems } from "./changes/purge.js";
import { restoreItem } from "./changes/restore.js";
import { Empty, IconButton, Problem, Spinner } from "./controls.js";
import { type Deletion, listBuriedDeletions, listLastDeletions } from "./deletions.js";
import { KindIcon } from "./kinds.js";
import { folderName, type Library } from "./library.js";
import { type Task, useEndedTaskCount, usePerform } from "./notices.js";
import { isFolder, nameOf, parentOf, trailOf } from "./paths.js";
import { useAsk } from "./questions.js";
import { countText, dateText, dayText, itemsText, sizeText } from "./text.js";
import { filesOf, type TrashItem, trashItems } from "./trash-items.js";
import { useFetched } from "./use-async.js";

/** The most deleted keys to show. Each change fetches them all again. */
const KEYS_MAX = 5_000;
/** The most versions to search for deletions whose names were reused. The default rate limit allows that in 40 s. */
const VERSIONS_MAX = 20_000;

export function Trash({ library }: { library: Library }) {
  const { store, root } = library;
  const endedCount = useEndedTaskCount();
  const [isChanging, setChanging] = useState(false);
  // `useTrash` is live, so it would list the whole trash again and again while a large folder is restored.
  const { value: listing, error } = useFetched(useCallback(async (signal: AbortSignal) => {
    return { endedCount, ...await listLastDeletions(store, root, { limit: KEYS_MAX, signal }) };
  }, [store, root, endedCount]));
  // This search is slow in a large drive, so the page shows the listing without waiting for it.
  const search = useFetched(useCallback(async (signal: AbortSignal) => {
    return listing && { listing, ...await listBuriedDeletions(store, root, { limit: VERSIONS_MAX, signal }) };
  }, [store, root, listing]));
  const buried = search.value?.listing === listing ? search.value : undefined;
  const items = useMemo(() => trashItems(withoutRepeats([...listing?.deletions ?? [], ...buried?.deletions ?? []])), [listing, buried]);
  const isBusy = isChanging || listing?.endedCount !== endedCount;
  const perform = usePerform();
  const ask = useAsk();

  function change({ text, run }: Task): void {
    setChanging(true);
    perform({ text, run: () => run().finally(() => setChanging(false)) });
  }

  function onRestore(item: TrashItem): void {
    change({
      text: `Restoring ${itemsText([item.head.key])}…`,
      run: async () => restoreItem(library, listing?.isComplete ? item : await completed(library, item), ask),
    });
  }

  function onPurge(item: TrashItem): void {
    const name = itemsText([item.head.key]);
    const request = { store, ask, items: [item], title: `Delete ${name} forever?`, success: `Deleted ${name} forever.` };
    change({ text: `Deleting ${name}…`, run: () => purgeItems(request) });
  }

  function onEmpty(): void {
    const success = `Deleted ${itemsText(items.map(({ head }) => head.key))} forever.`;
    change({ text: "Emptying the trash…", run: () => purgeItems({ store, ask, items, title: "Empty the trash?", success }) });
  }

  return (
    <>
      <div className="toolbar">
        <h2 className="title">Trash</h2>
        {items.length > 0 && <button type="button" disabled={isBusy} onClick={onEmpty}>Empty trash</button>}
      </div>
      <Problem error={error ?? search.error} />
      {items.length > 0 && <p className="trash-note">Files return to the place shown. If that folder was renamed, moved or deleted, it is created again.</p>}
      <ul id="trash" className="rows" aria-label="Deleted files">
        {items.map((item) => (
          <li key={idOf(item.head)} className="row">
            {isFolder(item.head.key) ? <Folder className="folder" /> : <KindIcon file={item.head} />}
            <Details library={library} item={item} />
            <div className="actions row">
              <button type="button" className="restore" aria-label="Restore" disabled={isBusy} onClick={() => onRestore(item)}>
                <ArchiveRestore size={18} /><span>Restore</span>
              </button>
              <IconButton icon={Trash2} label="Delete forever" disabled={isBusy} onClick={() => onPurge(item)} />
            </div>
          </li>
        ))}
      </ul>
      {buried === undefined && !error && !search.error && <div className="empty row"><Spinner /></div>}
      {listing?.isComplete === false && <p>Only the first {countText(KEYS_MAX, "file")} are shown, and only those are emptied.</p>}
      {buried?.isComplete === false && <p>A deleted file whose name was reused may be missing here. It is among the versions of the newer file.</p>}
      {buried && items.length === 0 && <Empty icon={Trash2} title="The trash is empty">Deleted files stay here for a while, so you can restore them.</Empty>}
    </>
  );
}

function Details({ library, item }: { library: Library; item: TrashItem }) {
  const { key, deleted, keptUntil, reused } = item.head;
  const files = filesOf(item);
  const size = sizeText(files.reduce((sum, file) => sum + file.size, 0));
  const place = trailOf(library.root, parentOf(key)).map((folder) => folderName(library, folder)).join(" / ");
  return (
    <>
      <div className="grow">
        <div className="name">{nameOf(key)}</div>
        <small className="place">{isFolder(key) && `${countText(files.length, "file")} · `}{size} · from {place}{reused && " · its name was reused"}</small>
      </div>
      <small className="dates">
        <span title={dateText(deleted)}>Deleted {dayText(deleted)}</span> {keptUntil && <span>Kept until {dayText(keptUntil)}</span>}
      </small>
    </>
  );
}

/** Lists a folder again, for when the page shows only a part of it. */
async function completed({ store }: Library, item: TrashItem): Promise<TrashItem> {
  const { key } = item.head;
  if (!isFolder(key)) return item;
  const lists = await Promise.all([listLastDeletions(store, key), listBuriedDeletions(store, key)]);
  const items = trashItems(withoutRepeats(lists.flatMap(({ deletions }) => deletions)));
  return items.find(({ head }) => idOf(head) === idOf(item.head)) ?? item;
}

/** A deletion is in both lists if its name was reused between the two requests. */
function withoutRepeats(deletions: readonly Deletion[]): Deletion[] {
  return [...new Map(deletions.map((deletion) => [idOf(deletion), deletion])).values()];
}

function idOf({ key, versionId }: Deletion): string {
  return `${versionId} ${key}`;
}
