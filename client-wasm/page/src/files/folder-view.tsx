/** One folder of a bucket. It owns the search, the selection and the open dialog. */

import type { ObjectInfo } from "holdfast";
import type { EndedSharing } from "holdfast/folders";
import { FolderOpen, FolderPlus, History, SearchX, Trash2 } from "lucide-react";
import { type ReactNode, useMemo, useRef, useState } from "react";
import { ArchiveDialog } from "../download/archive-dialog.js";
import { RewindDialog } from "../history/rewind-dialog.js";
import { type Undoable, UndoBar } from "../history/undo-bar.js";
import { ShareDialog } from "../links/share-dialog.js";
import { useSession } from "../session/session.js";
import { hrefOf, navigate } from "../shell/route.js";
import { Button } from "../ui/controls.js";
import { isDenied, messageOf } from "../ui/errors.js";
import { Empty, Failure, Loading, Notice } from "../ui/states.js";
import { Interrupted } from "../uploads/interrupted.js";
import { UploadButtons } from "../uploads/upload-buttons.js";
import { Breadcrumbs } from "./breadcrumbs.js";
import { DeleteDialog } from "./delete-dialog.js";
import { Details } from "./details.js";
import { EndedBar } from "./ended-sharing.js";
import { type Entry, folderOf, keyOf } from "./entry.js";
import { FileList } from "./file-list.js";
import { FileTiles } from "./file-tiles.js";
import { ListingFooter } from "./listing-footer.js";
import { MetadataDialog } from "./metadata-dialog.js";
import { NewFolderDialog, RenameDialog } from "./name-dialogs.js";
import { type Listing, type Search, useListing } from "./use-listing.js";
import { useViewChoice, ViewControls } from "./view-controls.js";

export function FolderView({ bucket, prefix }: { bucket: string; prefix: string }) {
  const store = useSession().store(bucket);
  const [search, setSearch] = useState<Search>({ text: "", match: "contains" });
  const view = useViewChoice();
  const listing = useListing(store, prefix, search, view.order);
  const { entries, objects } = listing;
  const [selection, onSelection] = useState<ReadonlySet<string>>(new Set());
  const [openKey, setOpenKey] = useState<string>();
  const [dialog, setDialog] = useState<ReactNode>();
  // The serial number gives each new one a fresh bar.
  const [last, setLast] = useState<{ serial: number; undoable?: Undoable | undefined }>({ serial: 0 });
  const [ended, onEnded] = useState<readonly EndedSharing[]>([]);
  const grid = useRef<HTMLDivElement>(null);
  const selected = useMemo(
    () => (selection.size > 0 ? entries.filter((entry) => selection.has(keyOf(entry))) : []),
    [entries, selection],
  );
  const opened = openKey === undefined ? undefined : objects.find(({ key }) => key === openKey);

  const folder = folderOf(prefix);
  const modal = { store, onClose: () => setDialog(undefined) };
  const onDone = () => {
    onSelection(new Set());
    setOpenKey(undefined);
  };
  const onUndoable = (undoable?: Undoable) => setLast(({ serial }) => ({ serial: serial + 1, undoable }));
  const undoableModal = { ...modal, prefix, onUndoable };
  const onDelete = (targets: Entry[]) => setDialog(<DeleteDialog {...undoableModal} entries={targets} onDone={onDone} onEnded={onEnded} />);
  const onRename = (entry?: Entry) => entry && setDialog(<RenameDialog {...modal} entry={entry} onDone={onDone} onEnded={onEnded} />);
  const onSelectAll = (isOn: boolean) => onSelection(new Set(isOn ? entries.map(keyOf) : []));
  const onArchive = () => setDialog(<ArchiveDialog {...modal} folder={folder} entries={selected} />);
  const onShare = (entry: Entry) => setDialog(<ShareDialog {...modal} entry={entry} />);
  const onEdit = (info: ObjectInfo) => setDialog(<MetadataDialog {...modal} info={info} />);
  const onOpen = (entry: Entry) =>
    typeof entry === "string" ? navigate("files", bucket, entry) : setOpenKey(entry.key);
  const closeDetails = () => {
    setOpenKey(undefined);
    // On a phone the list is hidden until the next render.
    requestAnimationFrame(() => grid.current?.focus());
  };
  const gridProps = { grid, entries, selection, selected, openKey, onOpen, onDelete, onRename, onSelection };
  // Another search or order starts at the top.
  const arrangement = JSON.stringify([listing.listed, listing.filter, view.order]);

  return (
    <>
      <div className="folder-header row wrap">
        <Breadcrumbs bucket={bucket} prefix={prefix} />
        <div className="toolbar row wrap">
          <a className="button" title="Trash" href={hrefOf("trash", bucket, prefix)}>
            <Trash2 />
            Trash
          </a>
          <Button icon={History} title="Restore to a time" onClick={() => setDialog(<RewindDialog {...undoableModal} />)}>
            Restore to a time
          </Button>
          <Button icon={FolderPlus} title="New folder" onClick={() => setDialog(<NewFolderDialog {...modal} folder={folder} />)}>
            New folder
          </Button>
          <UploadButtons store={store} folder={folder} />
        </div>
      </div>
      <ViewControls search={search} onSearch={setSearch} {...view} />
      <Interrupted store={store} />
      {last.undoable && <UndoBar key={last.serial} {...last.undoable} onClose={() => onUndoable()} />}
      <EndedBar ended={ended} onClose={() => onEnded([])} />
      <div className="browser">
        <div className="card listing">
          {listing.note && <Notice tone="neutral">{listing.note}</Notice>}
          {entries.length === 0 || listing.status === "error" ? (
            <Placeholder listing={listing} prefix={prefix} />
          ) : view.layout === "list" ? (
            <FileList key={arrangement} {...gridProps} folder={folder} order={view.order} onOrder={view.onOrder} />
          ) : (
            <FileTiles key={arrangement} {...gridProps} store={store} prefix={prefix} />
          )}
          <ListingFooter
            {...{ store, listing, selected, onShare, onRename, onDelete, onArchive }}
            onSelectAll={view.layout === "tiles" ? onSelectAll : undefined}
          />
        </div>
        {opened && (
          <Details
            key={opened.key}
            info={opened}
            {...{ store, onShare, onEdit, onRename, onDelete }}
            onClose={closeDetails}
          />
        )}
      </div>
      {dialog}
    </>
  );
}

function Placeholder({ listing, prefix }: { listing: Listing; prefix: string }) {
  const { status, error, retry, listed, filter } = listing;
  if (status === "error")
    return (
      <Failure title={isDenied(error) ? "Access denied" : "Could not list this folder"} error={error} onRetry={retry} />
    );
  if (status === "loading") return <Loading label={error ? `${messageOf(error)}. Retrying…` : "Loading…"} />;
  if (status === "found") return <Empty icon={SearchX} title="No matches" />;
  if (listed !== prefix || filter !== "")
    return (
      <Empty icon={SearchX} title="No matches">
        {filter === "" ? "“Starts with” is case-sensitive." : "Choose “In subfolders” to search those too."}
      </Empty>
    );
  return (
    <Empty icon={FolderOpen} title="This folder is empty">
      Drop files or folders here, or use the upload buttons.
    </Empty>
  );
}
