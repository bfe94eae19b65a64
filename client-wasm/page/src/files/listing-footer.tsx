/** A folder's counts and connection status, and the actions on the selection. */

import { useMutation } from "@tanstack/react-query";
import type { Store } from "holdfast";
import { Download, Link, Pencil, RefreshCw, Trash2 } from "lucide-react";
import { useMemo } from "react";
import { saveObject } from "../download/save.js";
import { Button, IconButton } from "../ui/controls.js";
import { formatNumber, plural } from "../ui/format.js";
import { Badge, ErrorNotice } from "../ui/states.js";
import type { Entry } from "./entry.js";
import { tallyOf } from "./tally.js";
import type { Listing } from "./use-listing.js";

const STATUS = {
  loading: <Badge>Loading</Badge>,
  live: <Badge tone="good">Live</Badge>,
  found: <Badge>Not live</Badge>,
  reconnecting: <Badge tone="warn">Reconnecting</Badge>,
  error: <Badge tone="bad">Disconnected</Badge>,
};

interface Props {
  store: Store;
  listing: Listing;
  selected: Entry[];
  /** For a layout without a heading, which otherwise has this checkbox. */
  onSelectAll: ((isOn: boolean) => void) | undefined;
  onShare(entry: Entry): void;
  onRename(entry: Entry): void;
  onDelete(entries: Entry[]): void;
  onArchive(): void;
}

export function ListingFooter({ store, listing, selected, onSelectAll, onShare, onRename, onDelete, onArchive }: Props) {
  const { entries, prefixes, objects, status } = listing;
  const { files } = useMemo(() => tallyOf(objects), [objects]);
  const only = selected.length === 1 ? selected[0] : undefined;
  const file = typeof only === "object" ? only : undefined;
  const save = useMutation({ mutationFn: (key: string) => saveObject(store, key) });
  return (
    <>
      <ErrorNotice error={save.variables === file?.key && save.error} />
      <footer className="row wrap end">
        {onSelectAll && entries.length > 0 && (
          <input
            type="checkbox"
            aria-label="Select all"
            title="Select all"
            checked={selected.length === entries.length}
            onChange={(event) => onSelectAll(event.target.checked)}
          />
        )}
        <span className="grow muted">
          {selected.length > 0
            ? `${formatNumber(selected.length)} selected`
            : entries.length > 0 && `${plural(prefixes.length, "folder")}, ${plural(files, "file")}`}
        </span>
        {selected.length > 0 && (
          <span className="row selection-actions">
            <Button
              icon={Download}
              aria-label="Download selection"
              busy={save.isPending}
              onClick={() => (file ? save.mutate(file.key) : onArchive())}
            >
              Download
            </Button>
            {only !== undefined && (
              <Button icon={Link} aria-label="Share selection" onClick={() => onShare(only)}>
                Share
              </Button>
            )}
            {only !== undefined && (
              <Button icon={Pencil} onClick={() => onRename(only)}>
                Rename
              </Button>
            )}
            <Button icon={Trash2} tone="danger" onClick={() => onDelete(selected)}>
              Delete
            </Button>
          </span>
        )}
        {status === "found" && <IconButton icon={RefreshCw} label="Search again" onClick={listing.retry} />}
        <span role="status">{STATUS[status]}</span>
      </footer>
    </>
  );
}
