/** All users' unfinished uploads in a bucket, as the nodes hold them. */

import { useQuery } from "@tanstack/react-query";
import type { OpenUpload } from "holdfast/admin";
import { CloudUpload, RefreshCw } from "lucide-react";
import { useState } from "react";
import { BucketPage } from "../access/bucket-page.js";
import { useSession } from "../session/session.js";
import { Button } from "../ui/controls.js";
import { ActionDialog } from "../ui/dialog.js";
import { formatBytes, formatDuration, formatNumber } from "../ui/format.js";
import { Table } from "../ui/layout.js";
import { PrefixSearch } from "../ui/prefix-search.js";
import { Empty, Loaded, Notice } from "../ui/states.js";

export function UnfinishedView() {
  return (
    <BucketPage view="uploads" subtitle="Unfinished uploads count towards quotas until they end or expire.">
      {({ name }) => <Unfinished key={name} bucket={name} />}
    </BucketPage>
  );
}

function Unfinished({ bucket }: { bucket: string }) {
  const { admin } = useSession();
  const [prefix, setPrefix] = useState("");
  const [aborting, setAborting] = useState<OpenUpload>();
  const query = useQuery({
    queryKey: ["uploads", bucket, prefix],
    queryFn: ({ signal }) => admin.listUploads(bucket, prefix, { signal }),
  });
  return (
    <>
      <div className="row wrap filters">
        <PrefixSearch onSearch={setPrefix} />
        <Button icon={RefreshCw} busy={query.isFetching} onClick={() => query.refetch()}>
          Refresh
        </Button>
      </div>
      <Loaded query={query}>
        {({ uploads, truncated }) => (
          <>
            {truncated && (
              <Notice tone="neutral">
                Showing the {formatNumber(uploads.length)} largest. Enter a prefix to find others.
              </Notice>
            )}
            {uploads.length === 0 ? (
              <Empty icon={CloudUpload} title="No unfinished uploads" />
            ) : (
              <UploadTable uploads={uploads} onAbort={setAborting} />
            )}
          </>
        )}
      </Loaded>
      {aborting && (
        <ActionDialog
          title={`Abort the upload of ${aborting.key}?`}
          confirm="Abort upload"
          tone="danger"
          action={() => admin.abortUpload(aborting).then(() => query.refetch())}
          onClose={() => setAborting(undefined)}
        >
          <p>
            This frees {formatBytes(aborting.bytes)}, which its client would have to send again. No stored object
            changes.
          </p>
        </ActionDialog>
      )}
    </>
  );
}

function UploadTable({ uploads, onAbort }: { uploads: readonly OpenUpload[]; onAbort(upload: OpenUpload): void }) {
  return (
    <Table
      label="Unfinished uploads"
      rows={uploads}
      keyOf={({ key, id }) => `${id}:${key}`}
      columns={{
        key: ({ key, id }) => (
          <>
            <strong>{key}</strong>
            <small className="mono">{id}</small>
          </>
        ),
        kind: ({ multipart }) => (multipart ? "S3 multipart" : "Chunked"),
        received: ({ bytes }) => formatBytes(bytes),
        "idle for": ({ idleMs }) => formatDuration(idleMs),
        actions: (upload) => (
          <Button aria-label={`Abort ${upload.key}`} onClick={() => onAbort(upload)}>
            Abort
          </Button>
        ),
      }}
    />
  );
}
