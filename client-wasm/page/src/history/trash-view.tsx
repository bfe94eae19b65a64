/** The deleted files under a prefix, subfolders included. */

import { useMutation, useQuery } from "@tanstack/react-query";
import type { Store, TrashEntry } from "holdfast";
import { Folder, History, RefreshCw, Trash2, Undo2 } from "lucide-react";
import { type ReactNode, useState } from "react";
import { folderOf } from "../files/entry.js";
import { formatTally, NOTHING, tallyOf, totalOf } from "../files/tally.js";
import { useSession } from "../session/session.js";
import { hrefOf, navigate } from "../shell/route.js";
import { Button, Checkbox, IconButton } from "../ui/controls.js";
import { ActionDialog, InfoDialog } from "../ui/dialog.js";
import { formatBytes, formatDate, formatNumber } from "../ui/format.js";
import { PageHeader, Table } from "../ui/layout.js";
import { PrefixSearch } from "../ui/prefix-search.js";
import { Empty, ErrorNotice, Loaded, Notice } from "../ui/states.js";
import { undeletePrefix, undeleteVersions } from "./bulk.js";
import { firstItems } from "./first-items.js";
import { LockBadges } from "./locks.js";
import { PurgeTrashDialog } from "./purge-dialogs.js";
import { VersionList } from "./version-list.js";
import { IfVersioned } from "./versioning.js";

const ENTRIES_MAX = 200;
/** The most entries that "Empty trash" lists and purges at a time. */
const EMPTIED_MAX = 10_000;

interface Props {
  store: Store;
  prefix: string;
}

export function TrashView({ bucket, prefix }: { bucket: string; prefix: string }) {
  const store = useSession().store(bucket);
  return (
    <>
      <PageHeader title="Trash" subtitle={`Deleted files in ${bucket}/${prefix}`}>
        <a className="button" href={hrefOf("files", bucket, folderOf(prefix))}>
          <Folder />
          Back to files
        </a>
      </PageHeader>
      <IfVersioned store={store} prefix={prefix}>
        {(versioning) => (
          <>
            {versioning === "suspended" && <Notice tone="warn">Versioning is suspended, so new deletes may be final.</Notice>}
            <Trash store={store} prefix={prefix} />
          </>
        )}
      </IfVersioned>
    </>
  );
}

function Trash({ store, prefix }: Props) {
  const [selection, setSelection] = useState<ReadonlySet<string>>(new Set());
  const [dialog, setDialog] = useState<ReactNode>();
  const query = useQuery({
    queryKey: ["versions", store.bucket, { trash: prefix }],
    queryFn: ({ signal }) => firstItems(store.trash.list(prefix, { signal, pageSize: ENTRIES_MAX + 1 }), ENTRIES_MAX),
    gcTime: 0,
  });
  const onChanged = () => {
    setSelection(new Set());
    return query.refetch();
  };
  const undelete = useMutation({ mutationFn: (entries: TrashEntry[]) => undeleteVersions(store, entries, {}), onSettled: onChanged });
  const entries = query.data?.items ?? [];
  const selected = entries.filter(({ key }) => selection.has(key));
  const onClose = () => setDialog(undefined);
  const modal = { store, prefix, onChanged, onClose };
  const onPurge = (targets: TrashEntry[]) => setDialog(<PurgeTrashDialog {...modal} entries={targets} purpose="purge" />);
  // A trash that is longer than the table is listed first, so that the dialog counts what it will purge.
  const empty = useMutation({
    mutationFn: async () =>
      query.data?.hasMore ? firstItems(store.trash.list(prefix, { pageSize: ENTRIES_MAX }), EMPTIED_MAX) : { items: entries, hasMore: false },
    onSuccess: ({ items, hasMore }) => setDialog(<PurgeTrashDialog {...modal} entries={items} purpose={hasMore ? "empty-part" : "empty"} />),
  });
  const onHistory = (key: string) =>
    setDialog(
      <InfoDialog title={`History of ${key}`} onClose={onClose}>
        <VersionList store={store} objectKey={key} />
      </InfoDialog>,
    );
  return (
    <>
      <div className="row wrap filters">
        <PrefixSearch initial={prefix} onSearch={(typed) => navigate("trash", store.bucket, typed)} />
        <Button icon={RefreshCw} busy={query.isFetching} onClick={() => query.refetch()}>
          Refresh
        </Button>
      </div>
      <ErrorNotice error={undelete.error ?? empty.error} />
      {undelete.isSuccess && <Notice tone="good">{formatTally(tallyOf(undelete.variables))} undeleted.</Notice>}
      {entries.length > 0 && (
        <div className="row wrap filters trash-actions">
          <Checkbox
            label={selected.length > 0 ? `${formatNumber(selected.length)} selected` : "Select all"}
            checked={selected.length === entries.length}
            onValue={(isOn) => setSelection(new Set(isOn ? entries.map(({ key }) => key) : []))}
          />
          {selected.length > 0 ? (
            <div className="row">
              <Button icon={Undo2} busy={undelete.isPending} onClick={() => undelete.mutate(selected)}>
                Undelete
              </Button>
              <Button icon={Trash2} tone="danger" onClick={() => onPurge(selected)}>
                Purge
              </Button>
            </div>
          ) : (
            <div className="row">
              <Button onClick={() => setDialog(<UndeleteAllDialog {...modal} />)}>Undelete all</Button>
              <Button busy={empty.isPending} onClick={() => empty.mutate()}>
                Empty trash
              </Button>
            </div>
          )}
        </div>
      )}
      <Loaded query={query}>
        {({ hasMore }) =>
          entries.length === 0 ? (
            <Empty icon={Trash2} title="The trash is empty" />
          ) : (
            <>
              {hasMore && <Notice tone="neutral">Showing the first {ENTRIES_MAX}. Enter a prefix to find others.</Notice>}
              <TrashTable {...{ entries, selection, setSelection }}>
                {(entry) => (
                  <>
                    <IconButton icon={Undo2} label={`Undelete ${entry.key}`} disabled={undelete.isPending} onClick={() => undelete.mutate([entry])} />
                    <IconButton icon={History} label={`History of ${entry.key}`} onClick={() => onHistory(entry.key)} />
                    <IconButton icon={Trash2} label={`Purge ${entry.key}`} onClick={() => onPurge([entry])} />
                  </>
                )}
              </TrashTable>
            </>
          )
        }
      </Loaded>
      {dialog}
    </>
  );
}

interface TableProps {
  entries: TrashEntry[];
  selection: ReadonlySet<string>;
  setSelection(selection: ReadonlySet<string>): void;
  /** A row's buttons. */
  children(entry: TrashEntry): ReactNode;
}

function TrashTable({ entries, selection, setSelection, children }: TableProps) {
  const select = (key: string, isOn: boolean) =>
    setSelection(new Set(isOn ? [...selection, key] : [...selection].filter((each) => each !== key)));
  return (
    <Table
      label="Deleted files"
      rows={entries}
      keyOf={({ key }) => key}
      columns={{
        file: (entry) => (
          <>
            <Checkbox label={entry.key} checked={selection.has(entry.key)} onValue={(isOn) => select(entry.key, isOn)} />
            <LockBadges version={entry} />
          </>
        ),
        size: ({ size, lost }) => (lost ? "Lost" : formatBytes(size)),
        deleted: ({ deleted }) => formatDate(deleted),
        expires: ({ keptUntil }) => (keptUntil ? formatDate(keptUntil) : "Never"),
        actions: (entry) => <div className="row end actions">{children(entry)}</div>,
      }}
    />
  );
}

function UndeleteAllDialog({ store, prefix, onChanged, onClose }: Props & { onChanged(): Promise<unknown>; onClose(): void }) {
  const [count, setCount] = useState(NOTHING);
  const onDone = (key: string) => setCount((before) => tallyOf([key], before));
  return (
    <ActionDialog
      title={`Undelete everything in ${store.bucket}/${prefix}?`}
      confirm="Undelete all"
      progress={totalOf(count) > 0 && `${formatTally(count)} undeleted`}
      action={(signal) => undeletePrefix(store, prefix, { signal, onDone }).finally(onChanged)}
      onClose={onClose}
    >
      <p>Every deleted file here comes back, whenever it was deleted, also in subfolders.</p>
    </ActionDialog>
  );
}
