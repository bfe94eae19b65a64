/** A bucket's share links: everybody's for an administrator, otherwise the caller's own. */

import type { ShareLink } from "holdfast";
import { Link, RefreshCw } from "lucide-react";
import { useState } from "react";
import { BucketPage } from "../access/bucket-page.js";
import { OpenLocation } from "../buckets/open-location.js";
import { useSession } from "../session/session.js";
import { useRoute } from "../shell/route.js";
import { Button, CopyField } from "../ui/controls.js";
import { formatDate, formatNumber } from "../ui/format.js";
import { PageHeader, Table } from "../ui/layout.js";
import { PrefixSearch } from "../ui/prefix-search.js";
import { Empty, Loaded, Notice } from "../ui/states.js";
import { OPEN_CLUSTER } from "./open-cluster.js";
import { RevokeDialog } from "./revoke-dialog.js";
import { reachOf, useLinks } from "./use-links.js";

const ROWS_MAX = 200;
const SUBTITLE = "A share link opens one file or folder until it expires or is revoked.";

export function LinksView() {
  const { role, hasToken } = useSession();
  const { bucket } = useRoute();
  if (!hasToken) {
    return (
      <>
        <PageHeader title="Links" subtitle={SUBTITLE} />
        <Empty icon={Link} title="Share links need a secured cluster">
          {OPEN_CLUSTER}
        </Empty>
      </>
    );
  }
  if (role === "admin") {
    return (
      <BucketPage view="links" subtitle={SUBTITLE}>
        {({ name }) => <BucketLinks key={name} bucket={name} />}
      </BucketPage>
    );
  }
  if (bucket === "") return <OpenLocation view="links" />;
  return (
    <>
      <PageHeader title={`Your links in ${bucket}`} subtitle={SUBTITLE} />
      <BucketLinks key={bucket} bucket={bucket} />
    </>
  );
}

function BucketLinks({ bucket }: { bucket: string }) {
  const store = useSession().store(bucket);
  const [prefix, setPrefix] = useState("");
  const [revoking, setRevoking] = useState<ShareLink>();
  const query = useLinks(store, prefix);
  return (
    <>
      <div className="row wrap filters">
        <PrefixSearch onSearch={setPrefix} />
        <Button icon={RefreshCw} busy={query.isFetching} onClick={() => query.refetch()}>
          Refresh
        </Button>
      </div>
      <Loaded query={query}>
        {(links) => (
          <>
            {links.length > ROWS_MAX && (
              <Notice tone="neutral">
                Showing the {ROWS_MAX} newest of {formatNumber(links.length)}. Enter a prefix to find others.
              </Notice>
            )}
            {links.length === 0 ? (
              <Empty icon={Link} title="No share links">
                To create one, select a file or folder and choose Share.
              </Empty>
            ) : (
              <LinkTable links={links.slice(0, ROWS_MAX)} onRevoke={setRevoking} />
            )}
          </>
        )}
      </Loaded>
      {revoking && <RevokeDialog store={store} link={revoking} onClose={() => setRevoking(undefined)} />}
    </>
  );
}

function LinkTable({ links, onRevoke }: { links: ShareLink[]; onRevoke(link: ShareLink): void }) {
  return (
    <Table
      label="Share links"
      rows={links}
      keyOf={({ id }) => id}
      columns={{
        path: (link) => (
          <>
            <strong>{link.key}</strong>
            <small>{reachOf(link)}</small>
          </>
        ),
        creator: ({ creator, created }) => (
          <>
            {creator}
            <small>{formatDate(created)}</small>
          </>
        ),
        expires: ({ expires }) => (expires ? formatDate(expires) : "Never"),
        link: ({ key, url }) => <CopyField label={`Link to ${key}`} isLabelHidden value={url} />,
        actions: (link) => (
          <Button aria-label={`Revoke the link to ${link.key}`} onClick={() => onRevoke(link)}>
            Revoke
          </Button>
        ),
      }}
    />
  );
}
