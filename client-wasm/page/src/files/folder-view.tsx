/** One folder of a bucket. It owns the search, the selection and the open dialog. */

import type { ObjectInfo } from "holdfast";
import { FolderOpen, FolderPlus, Pencil, SearchX, Trash2 } from "lucide-react";
import { type ReactNode, useMemo, useRef, useState } from "react";
import { useSession } from "../session/session.js";
import { navigate } from "../shell/route.js";
import { Button } from "../ui/controls.js";
import { isDenied, messageOf } from "../ui/errors.js";
import { formatNumber, plural } from "../ui/format.js";
import { Badge, Empty, Failure, Loading } from "../ui/states.js";
import { Interrupted } from "../uploads/interrupted.js";
import { UploadButtons } from "../uploads/upload-buttons.js";
import { Breadcrumbs } from "./breadcrumbs.js";
import { DeleteDialog } from "./delete-dialog.js";
import { Details } from "./details.js";
import { type Entry, folderOf, keyOf } from "./entry.js";
import { FileList } from "./file-list.js";
import { MetadataDialog } from "./metadata-dialog.js";
import { NewFolderDialog, RenameDialog } from "./name-dialogs.js";
import { ShareDialog } from "../links/share-dialog.js";
import { type Listing, useListing } from "./use-listing.js";

const STATUS = {
  loading: <Badge>Loading</Badge>,
  live: <Badge tone="good">Live</Badge>,
  reconnecting: <Badge tone="warn">Reconnecting</Badge>,
  error: <Badge tone="bad">Disconnected</Badge>,
};

export function FolderView({ bucket, prefix }: { bucket: string; prefix: string }) {
  const store = useSession().store(bucket);
  const [search, setSearch] = useState("");
  const listing = useListing(store, prefix, search);
  const { entries, objects } = listing;
  const [selection, setSelection] = useState<ReadonlySet<string>>(new Set());
  const [openKey, setOpenKey] = useState<string>();
  const [dialog, setDialog] = useState<ReactNode>();
  const grid = useRef<HTMLDivElement>(null);
  const selected = useMemo(
    () => (selection.size > 0 ? entries.filter((entry) => selection.has(keyOf(entry))) : []),
    [entries, selection],
  );
  const opened = openKey === undefined ? undefined : objects.find(({ key }) => key === openKey);

  const modal = { store, onClose: () => setDialog(undefined) };
  const onDone = () => {
    setSelection(new Set());
    setOpenKey(undefined);
  };
  const onDelete = (targets: Entry[]) => setDialog(<DeleteDialog {...modal} entries={targets} onDone={onDone} />);
  const onRename = (entry?: Entry) => entry && setDialog(<RenameDialog {...modal} entry={entry} onDone={onDone} />);
  const onShare = (info: ObjectInfo) => setDialog(<ShareDialog {...modal} info={info} />);
  const onEdit = (info: ObjectInfo) => setDialog(<MetadataDialog {...modal} info={info} />);
  const onOpen = (entry: Entry) =>
    typeof entry === "string" ? navigate("files", bucket, entry) : setOpenKey(entry.key);
  const closeDetails = () => {
    setOpenKey(undefined);
    // On a phone the list is hidden until the next render.
    requestAnimationFrame(() => grid.current?.focus());
  };

  return (
    <>
      <Breadcrumbs bucket={bucket} prefix={prefix} />
      <div className="toolbar row wrap">
        <input
          type="search"
          aria-label="Search by prefix"
          placeholder="Search by prefix"
          autoCapitalize="off"
          value={search}
          onChange={(event) => setSearch(event.target.value)}
        />
        <Button icon={FolderPlus} onClick={() => setDialog(<NewFolderDialog {...modal} folder={folderOf(prefix)} />)}>
          New folder
        </Button>
        <UploadButtons store={store} folder={folderOf(prefix)} />
      </div>
      <Interrupted store={store} />
      <div className="browser">
        <div className="card listing">
          {entries.length > 0 && listing.status !== "error" ? (
            <FileList
              key={listing.listed}
              {...{ grid, entries, selection, selected, openKey, onOpen, onDelete, onRename }}
              onSelection={setSelection}
            />
          ) : (
            <Placeholder listing={listing} isSearch={listing.listed !== prefix} />
          )}
          <footer className="row">
            <span className="grow muted">
              {selected.length > 0
                ? `${formatNumber(selected.length)} selected`
                : entries.length > 0 &&
                  `${plural(listing.prefixes.length, "folder")}, ${plural(objects.length, "file")}`}
            </span>
            {selected.length === 1 && (
              <Button icon={Pencil} onClick={() => onRename(selected[0])}>
                Rename
              </Button>
            )}
            {selected.length > 0 && (
              <Button icon={Trash2} tone="danger" onClick={() => onDelete(selected)}>
                Delete
              </Button>
            )}
            <span role="status">{STATUS[listing.status]}</span>
          </footer>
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

function Placeholder({ listing: { status, error, retry }, isSearch }: { listing: Listing; isSearch: boolean }) {
  if (status === "error")
    return (
      <Failure title={isDenied(error) ? "Access denied" : "Could not list this folder"} error={error} onRetry={retry} />
    );
  if (status === "loading") return <Loading label={error ? `${messageOf(error)}. Retrying…` : "Loading…"} />;
  if (isSearch)
    return (
      <Empty icon={SearchX} title="No matches">
        Search matches the start of a name and is case-sensitive.
      </Empty>
    );
  return (
    <Empty icon={FolderOpen} title="This folder is empty">
      Drop files or folders here, or use the upload buttons.
    </Empty>
  );
}
