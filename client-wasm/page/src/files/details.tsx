/** The side panel of one file. */

import { useMutation } from "@tanstack/react-query";
import type { ObjectInfo, Store } from "holdfast";
import { Download, History, Link, Pencil, Trash2, X } from "lucide-react";
import { useEffect, useRef, useState } from "react";
import { useAclText } from "../buckets/public-access.js";
import { saveObject } from "../download/save.js";
import { FileHistory } from "../history/file-history.js";
import { Button, IconButton } from "../ui/controls.js";
import { formatBytes, formatDate, plural } from "../ui/format.js";
import { Facts } from "../ui/layout.js";
import { ErrorNotice } from "../ui/states.js";
import { nameOf } from "./entry.js";
import { Preview } from "./preview.js";

interface Props {
  store: Store;
  info: ObjectInfo;
  onShare(info: ObjectInfo): void;
  onEdit(info: ObjectInfo): void;
  onRename(info: ObjectInfo): void;
  onDelete(infos: ObjectInfo[]): void;
  onClose(): void;
}

export function Details(props: Props) {
  const { store, info, onClose } = props;
  const panel = useRef<HTMLElement>(null);
  useEffect(() => panel.current?.focus(), []);
  // On demand, so that users without `history` cause no denied request for each file.
  const [isHistory, setHistory] = useState(false);
  return (
    <section
      ref={panel}
      className="card stack details"
      aria-label="File details"
      tabIndex={-1}
      onKeyDown={(event) => event.key === "Escape" && !event.currentTarget.querySelector("dialog") && onClose()}
    >
      <div className="row">
        <h2 className="grow">{nameOf(info)}</h2>
        <Button icon={History} aria-pressed={isHistory} onClick={() => setHistory(!isHistory)}>
          History
        </Button>
        <IconButton icon={X} label="Close details" onClick={onClose} />
      </div>
      {isHistory ? <FileHistory store={store} info={info} /> : <CurrentVersion {...props} />}
    </section>
  );
}

function CurrentVersion({ store, info, onShare, onEdit, onRename, onDelete }: Props) {
  const acl = useAclText(store.bucket, info);
  const download = useMutation({ mutationFn: () => saveObject(store, info.key) });
  return (
    <>
      <div className="preview">
        <Preview key={info.version} store={store} info={info} />
      </div>
      <div className="row">
        <Button icon={Download} busy={download.isPending} onClick={() => download.mutate()}>
          Download
        </Button>
        <Button icon={Link} onClick={() => onShare(info)}>
          Share
        </Button>
        <span className="grow" />
        <IconButton icon={Pencil} label="Rename file" onClick={() => onRename(info)} />
        <IconButton icon={Trash2} label="Delete file" onClick={() => onDelete([info])} />
      </div>
      <ErrorNotice error={download.error} />
      <Facts
        facts={{
          Key: info.key,
          Size:
            info.size < 1_024 ? plural(info.size, "byte") : `${formatBytes(info.size)} (${plural(info.size, "byte")})`,
          Type: info.contentType,
          Modified: formatDate(info.modified),
          Owner: info.owner,
          ACL: acl,
          Version: info.version,
          BLAKE3: info.hash,
          Caching: info.cacheControl,
          Disposition: info.contentDisposition,
          Encoding: info.contentEncoding,
          Language: info.contentLanguage,
          Expires: info.expires,
        }}
      />
      <div className="row">
        <h2 className="grow">Metadata</h2>
        <Button aria-label="Edit metadata" onClick={() => onEdit(info)}>
          Edit
        </Button>
      </div>
      {Object.keys(info.metadata).length > 0 ? <Facts facts={info.metadata} /> : <small>No custom metadata.</small>}
    </>
  );
}
