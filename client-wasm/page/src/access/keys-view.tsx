import { useQuery } from "@tanstack/react-query";
import type { CreatedKey, ListedKey } from "holdfast/admin";
import { KeyRound, Plus } from "lucide-react";
import { useState } from "react";
import { useSession } from "../session/session.js";
import { Button } from "../ui/controls.js";
import { ActionDialog } from "../ui/dialog.js";
import { formatDate, sentence } from "../ui/format.js";
import { PageHeader, Table } from "../ui/layout.js";
import { Badge, Empty, Expiry, Loaded } from "../ui/states.js";
import { CreateKey, Credentials } from "./create-key.js";

const SCOPES = { admin: "Everything", monitor: "Status and metrics", backup: "Everything, read-only" };

export function KeysView() {
  const { admin, hasToken } = useSession();
  const query = useQuery({ queryKey: ["keys"], queryFn: ({ signal }) => admin.listKeys({ signal }) });
  const [isCreating, setCreating] = useState(false);
  const [created, setCreated] = useState<CreatedKey>();
  const [revoking, setRevoking] = useState<ListedKey>();
  const onCreated = (key: CreatedKey) => {
    setCreated(key);
    void query.refetch();
  };
  const empty = hasToken ? (
    <Empty icon={KeyRound} title="No access keys yet">
      The root user and the admin keys of the secrets file are not listed here.
    </Empty>
  ) : (
    <Empty icon={KeyRound} title="This cluster has no authentication">
      <p>
        Access keys need a secured cluster. Set one up with <code>holdfast init</code>.
      </p>
    </Empty>
  );
  return (
    <>
      <PageHeader title="Access keys" subtitle="Credentials for servers, operators and S3 clients.">
        <Button tone="primary" icon={Plus} disabled={!hasToken} onClick={() => setCreating(true)}>
          New key
        </Button>
      </PageHeader>
      <Loaded query={query}>
        {(keys) =>
          keys.length === 0 ? (
            empty
          ) : (
            <Table
              label="Access keys"
              rows={[...keys].sort((a, b) => a.name.localeCompare(b.name))}
              keyOf={({ id }) => id}
              columns={{
                name: ({ name, id, accessKeyId, retired }) => (
                  <>
                    <strong>{name}</strong>
                    <small className="mono">{id}</small>
                    {accessKeyId !== id && <small>S3 access key ID: {accessKeyId}</small>}
                    {retired && (
                      <>
                        <Badge tone="bad">No longer works</Badge>
                        <small>Its data key was rotated out. Create a new key, and revoke this one.</small>
                      </>
                    )}
                  </>
                ),
                role: ({ role }) => <Badge tone={role === "admin" ? "warn" : "neutral"}>{sentence(role)}</Badge>,
                scope: (key) => <Rights of={key} user={keys.find(({ id }) => id === key.parent)} />,
                created: (key) => formatDate(key.created),
                expires: ({ expires }) => (expires ? <Expiry date={expires} /> : "Never"),
                actions: (key) => (
                  <Button aria-label={`Revoke ${key.name}`} onClick={() => setRevoking(key)}>
                    Revoke
                  </Button>
                ),
              }}
            />
          )
        }
      </Loaded>
      {isCreating && <CreateKey onCreated={onCreated} onClose={() => setCreating(false)} />}
      {created && !isCreating && <Credentials created={created} onClose={() => setCreated(undefined)} />}
      {revoking && (
        <ActionDialog
          title={`Revoke ${revoking.name}?`}
          confirm="Revoke key"
          tone="danger"
          action={() => admin.revokeKey(revoking.id).then(() => query.refetch())}
          onClose={() => setRevoking(undefined)}
        >
          <p>Clients that use this key lose access, and its share links and signed links stop working. This cannot be undone.</p>
          {query.data?.some(({ parent }) => parent === revoking.id) && <p>Its service accounts are revoked too.</p>}
        </ActionDialog>
      )}
    </>
  );
}

/** `user` is the parent of a service account, unless that is the root user. */
function Rights({ of: { role, scopes, policies, parent, disabled }, user }: { of: ListedKey; user: ListedKey | undefined }) {
  return (
    <>
      {role !== "data" && <div>{SCOPES[role]}</div>}
      {[...scopes.entries()].map(([at, { bucket, prefix, verbs }]) => (
        <div key={at}>
          {bucket ? `${bucket}/${prefix}` : `All buckets${prefix && `, under ${prefix}`}`}
          <small>{verbs.join(", ")}</small>
        </div>
      ))}
      {parent && (
        <div>
          Service account of {parent === "root" ? "the root user" : (user?.name ?? parent)}
          {policies.length > 0 && <small>Narrowed by its own policy</small>}
        </div>
      )}
      {!parent && policies.length > 0 && <div>Policies: {policies.join(", ")}</div>}
      {role === "data" && !parent && scopes.length + policies.length === 0 && <div>No rights: no policy is attached</div>}
      {(disabled || user?.disabled) && <Badge tone="warn">{disabled ? "Disabled" : "Its user is disabled"}</Badge>}
    </>
  );
}
