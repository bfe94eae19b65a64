/** One key's versions and delete markers, the newest first, with the actions on each. */

import { keepPreviousData, useMutation, useQuery } from "@tanstack/react-query";
import type { ObjectVersion, Store, VersionInfo } from "holdfast";
import { Download, Eye, Lock, RotateCcw, Trash2 } from "lucide-react";
import { type ReactNode, useState } from "react";
import { saveVersion } from "../download/save.js";
import { useSession } from "../session/session.js";
import { Button, IconButton } from "../ui/controls.js";
import { codeOf, onConflict } from "../ui/errors.js";
import { formatBytes, formatTime } from "../ui/format.js";
import { Badge, ErrorNotice, Loaded } from "../ui/states.js";
import { firstItems } from "./first-items.js";
import { LockBadges, LockDialog, useHasLock } from "./locks.js";
import { PurgeVersionDialog } from "./purge-dialogs.js";
import { checkIdNotReused } from "./reused-id.js";
import { VersionPreview } from "./version-preview.js";
import { NoVersions } from "./versioning.js";

const VERSIONS_STEP = 50;

interface Props {
  store: Store;
  objectKey: string;
  /** The current object's version, if it is watched. The list is read again when it changes. */
  watched?: string;
}

export function VersionList({ store, objectKey: key, watched }: Props) {
  const { queries } = useSession();
  const [max, setMax] = useState(VERSIONS_STEP);
  const [dialog, setDialog] = useState<ReactNode>();
  const hasLock = useHasLock(store.bucket);
  const query = useQuery({
    queryKey: ["versions", store.bucket, key, watched, max],
    queryFn: ({ signal }) => firstItems(store.versions.list(key, { signal, pageSize: max + 1 }), max),
    placeholderData: keepPreviousData,
    gcTime: 0,
  });
  const onChanged = () => queries.invalidateQueries({ queryKey: ["versions", store.bucket] });
  const modal = { store, onChanged, onClose: () => setDialog(undefined) };
  if (codeOf(query.error) === "forbidden") return <NoVersions bucket={store.bucket} versioning="denied" />;
  return (
    <Loaded query={query}>
      {({ items, hasMore }) => (
        <>
          {items.length === 0 && <small>There are no versions that you may see.</small>}
          <ul className="versions" aria-label="Versions">
            {items.map((version) => (
              <VersionRow key={version.versionId} {...{ store, version, onChanged }} newest={items[0] ?? version}>
                {isReadable(version) && (hasLock || version.retention || version.legalHold) && (
                  <IconButton
                    icon={Lock}
                    label="Retention and legal hold"
                    onClick={() => setDialog(<LockDialog {...modal} version={version} />)}
                  />
                )}
                <IconButton
                  icon={Trash2}
                  label="Purge this version"
                  onClick={() => setDialog(<PurgeVersionDialog {...modal} version={version} />)}
                />
              </VersionRow>
            ))}
          </ul>
          {hasMore && (
            <Button busy={query.isFetching} onClick={() => setMax(2 * max)}>
              Show older versions
            </Button>
          )}
          {dialog}
        </>
      )}
    </Loaded>
  );
}

interface RowProps {
  store: Store;
  version: VersionInfo;
  newest: VersionInfo;
  onChanged(): Promise<void>;
  /** More buttons. */
  children: ReactNode;
}

function VersionRow({ store, version, newest, onChanged, children }: RowProps) {
  const [isPreviewed, setPreviewed] = useState(false);
  const download = useMutation({ mutationFn: (readable: ObjectVersion) => saveVersion(store, readable) });
  const restore = useMutation({
    mutationFn: async () => {
      await checkIdNotReused(store, version);
      await store.versions
        .restore(version.key, version.versionId, { ifMatch: newest.deleteMarker ? null : newest.version })
        .catch(onConflict("The file has just changed. Check the list, and try again."));
    },
    onSettled: onChanged,
  });
  return (
    <li>
      <div className="row wrap">
        <strong className="grow">{version.lost ? "Unknown time" : formatTime(version.modified)}</strong>
        {version.current && <Badge tone="good">Current</Badge>}
        {version.deleteMarker && <Badge tone="warn">Delete marker</Badge>}
        {version.lost && <Badge tone="bad">Lost</Badge>}
      </div>
      <div className="row">
        <small className="grow mono">{version.versionId}</small>
        {isReadable(version) && <small>{formatBytes(version.size)}</small>}
      </div>
      <LockBadges version={version} />
      <div className="row actions">
        {isReadable(version) && !version.current && (
          <Button icon={RotateCcw} busy={restore.isPending} onClick={() => restore.mutate()}>
            Restore
          </Button>
        )}
        <span className="grow" />
        {isReadable(version) && (
          <>
            <IconButton icon={Eye} label="Preview this version" aria-pressed={isPreviewed} onClick={() => setPreviewed(!isPreviewed)} />
            <IconButton icon={Download} label="Download this version" busy={download.isPending} onClick={() => download.mutate(version)} />
          </>
        )}
        {children}
      </div>
      <ErrorNotice error={restore.error ?? download.error} />
      {isPreviewed && isReadable(version) && (
        <div className="preview">
          <VersionPreview store={store} version={version} />
        </div>
      )}
    </li>
  );
}

function isReadable(version: VersionInfo): version is ObjectVersion & { lost: false } {
  return !version.deleteMarker && !version.lost;
}
