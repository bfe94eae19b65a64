/** Who has access to the paths under a prefix. */

import type { Grant } from "holdfast";
import { Plus, RefreshCw, UserCheck } from "lucide-react";
import { type ReactNode, useState } from "react";
import { BucketPage } from "../access/bucket-page.js";
import { OpenLocation } from "../buckets/open-location.js";
import { useSession } from "../session/session.js";
import { navigate, useRoute } from "../shell/route.js";
import { Button, CopyField } from "../ui/controls.js";
import { formatDate, formatNumber, sentence } from "../ui/format.js";
import { PageHeader, Table } from "../ui/layout.js";
import { PrefixSearch } from "../ui/prefix-search.js";
import { Empty, Loaded, Notice } from "../ui/states.js";
import { CreateGrantDialog, RevokeGrantDialog, RoleDialog } from "./grant-dialogs.js";
import { reachOf, recipientOf, useGrants } from "./grants.js";

const ROWS_MAX = 200;
const SUBTITLE = "A grant shares a file or folder with a user, an e-mail address or a group.";

export function GrantsView() {
  const { role, hasToken } = useSession();
  const { bucket, prefix } = useRoute();
  if (hasToken && role === "admin") {
    return (
      <BucketPage view="grants" subtitle={SUBTITLE}>
        {({ name }) => <BucketGrants key={name} bucket={name} prefix={prefix} />}
      </BucketPage>
    );
  }
  if (hasToken && bucket === "") return <OpenLocation view="grants" />;
  return (
    <>
      <PageHeader title={hasToken ? `Grants in ${bucket}` : "Grants"} subtitle={SUBTITLE} />
      {hasToken ? (
        <BucketGrants key={bucket} bucket={bucket} prefix={prefix} />
      ) : (
        <Empty icon={UserCheck} title="Grants need a secured cluster">
          This cluster has no authentication, so anyone who can reach it can read every file.
        </Empty>
      )}
    </>
  );
}

function BucketGrants({ bucket, prefix }: { bucket: string; prefix: string }) {
  const store = useSession().store(bucket);
  const [dialog, setDialog] = useState<ReactNode>();
  const query = useGrants(store, prefix);
  const modal = { store, onClose: () => setDialog(undefined) };
  const show = (path: string) => navigate("grants", bucket, path);
  const onCreated = ({ path }: Grant) => path.startsWith(prefix) || show(path);
  return (
    <>
      <div className="row wrap filters">
        <PrefixSearch key={prefix} initial={prefix} onSearch={show} />
        <div className="row">
          <Button icon={RefreshCw} busy={query.isFetching} onClick={() => query.refetch()}>
            Refresh
          </Button>
          <Button icon={Plus} tone="primary" onClick={() => setDialog(<CreateGrantDialog {...modal} path={prefix} onCreated={onCreated} />)}>
            New grant
          </Button>
        </div>
      </div>
      <Loaded query={query}>
        {(grants) => (
          <>
            {grants.length > ROWS_MAX && (
              <Notice tone="neutral">
                Showing the {ROWS_MAX} newest of {formatNumber(grants.length)}. Enter a prefix to find others.
              </Notice>
            )}
            {grants.length === 0 ? (
              <Empty icon={UserCheck} title="No grants" />
            ) : (
              <GrantTable
                grants={grants.slice(0, ROWS_MAX)}
                onRole={(grant) => setDialog(<RoleDialog {...modal} grant={grant} />)}
                onRevoke={(grant) => setDialog(<RevokeGrantDialog {...modal} grant={grant} />)}
              />
            )}
            {prefix !== "" && <small>Grants on the folders above this prefix also give access, and are not shown.</small>}
          </>
        )}
      </Loaded>
      {dialog}
    </>
  );
}

function GrantTable({ grants, onRole, onRevoke }: { grants: Grant[]; onRole(grant: Grant): void; onRevoke(grant: Grant): void }) {
  return (
    <Table
      label="Grants"
      rows={grants}
      keyOf={({ id }) => id}
      columns={{
        path: (grant) => (
          <>
            <strong>{grant.path}</strong>
            <small>{reachOf(grant)}</small>
            <small className="mono" title="Grant ID">
              {grant.id}
            </small>
          </>
        ),
        recipient: (grant) => (
          <>
            {recipientOf(grant)}
            <small>
              {sentence(grant.role)}
              {grant.issuer !== "default" && `, issuer ${grant.issuer}`}
            </small>
            {grant.invitation && <CopyField label={`Invitation to ${grant.path}`} isLabelHidden value={grant.invitation} />}
          </>
        ),
        creator: ({ creator, created }) => (
          <>
            {creator}
            <small>{formatDate(created)}</small>
          </>
        ),
        expires: ({ expires, to }) => (
          <>
            {expires ? formatDate(expires) : "Never"}
            {to === null && <small>Unless it is accepted</small>}
          </>
        ),
        actions: (grant) => (
          <div className="row wrap end">
            {!grant.pinned && (
              <Button aria-label={`Change role of ${recipientOf(grant)} on ${grant.path}`} onClick={() => onRole(grant)}>
                Change role
              </Button>
            )}
            <Button aria-label={`Revoke ${recipientOf(grant)} on ${grant.path}`} onClick={() => onRevoke(grant)}>
              Revoke
            </Button>
          </div>
        ),
      }}
    />
  );
}
