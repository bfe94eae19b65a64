import { useQuery } from "@tanstack/react-query";
import type { ListedIssuer } from "holdfast/admin";
import { Pencil, Plus, Trash2, Users } from "lucide-react";
import { type ReactNode, useState } from "react";
import { useSession } from "../session/session.js";
import { Button, IconButton } from "../ui/controls.js";
import { ActionDialog } from "../ui/dialog.js";
import { PageHeader, Table } from "../ui/layout.js";
import { Badge, Empty, Loaded } from "../ui/states.js";
import { IssuerDialog } from "./issuer-dialog.js";
import { KEY_SOURCES, keySourceOf } from "./key-source.js";

export function IssuersView() {
  const { admin, hasToken } = useSession();
  const query = useQuery({ queryKey: ["issuers"], queryFn: ({ signal }) => admin.listIssuers({ signal }) });
  const [dialog, setDialog] = useState<ReactNode>();
  const onClose = () => setDialog(undefined);
  const onEdit = (issuer?: ListedIssuer) => setDialog(<IssuerDialog issuer={issuer} onClose={onClose} />);
  const onDelete = ({ name }: ListedIssuer) =>
    setDialog(
      <ActionDialog
        title={`Delete ${name}?`}
        confirm="Delete issuer"
        tone="danger"
        action={() => admin.deleteIssuer(name).then(() => query.refetch())}
        onClose={onClose}
      >
        <p>Its users lose access, and their share links and signed URLs stop working. Their files stay.</p>
      </ActionDialog>,
    );
  const empty = hasToken ? (
    <Empty icon={Users} title="No issuers yet">
      Add your identity provider, so that rules can allow its users.
    </Empty>
  ) : (
    <Empty icon={Users} title="This cluster has no authentication">
      <p>
        Issuers need a secured cluster. Set one up with <code>holdfast init</code>.
      </p>
    </Empty>
  );
  return (
    <>
      <PageHeader title="Issuers" subtitle="The identity providers whose JWTs the cluster accepts.">
        <Button tone="primary" icon={Plus} disabled={!hasToken} onClick={() => onEdit()}>
          New issuer
        </Button>
      </PageHeader>
      <Loaded query={query}>
        {(issuers) => (issuers.length === 0 ? empty : <IssuerTable {...{ issuers, onEdit, onDelete }} />)}
      </Loaded>
      {dialog}
    </>
  );
}

interface TableProps {
  issuers: ListedIssuer[];
  onEdit(issuer: ListedIssuer): void;
  onDelete(issuer: ListedIssuer): void;
}

function IssuerTable({ issuers, onEdit, onDelete }: TableProps) {
  return (
    <Table
      label="Issuers"
      rows={issuers}
      keyOf={({ name }) => name}
      columns={{
        name: ({ name, url }) => (
          <>
            <strong>{name}</strong>
            <small>{url}</small>
          </>
        ),
        audiences: ({ audience, moreAudiences }) => [audience, ...moreAudiences].join(", "),
        keys: (issuer) => (
          <>
            {KEY_SOURCES[keySourceOf(issuer)]}
            <small>{issuer.jwksUrl}</small>
          </>
        ),
        algorithms: ({ algorithms }) => algorithms.join(", ") || "Default",
        console: ({ console, consoleScopes }) => (
          <>
            {console ? <Badge tone="good">Sign-in</Badge> : "No"}
            <small>{consoleScopes}</small>
          </>
        ),
        roles: (issuer) => <Roles issuer={issuer} />,
        actions: (issuer) => (
          <span className="row end">
            <IconButton icon={Pencil} label={`Change ${issuer.name}`} onClick={() => onEdit(issuer)} />
            <IconButton icon={Trash2} label={`Delete ${issuer.name}`} onClick={() => onDelete(issuer)} />
          </span>
        ),
      }}
    />
  );
}

function Roles({ issuer: { admin, monitor } }: { issuer: ListedIssuer }) {
  if (admin.length === 0 && monitor.length === 0) return "None";
  return (
    <>
      {admin.length > 0 && <div>Admin: {admin.join(" or ")}</div>}
      {monitor.length > 0 && <div>Monitor: {monitor.join(" or ")}</div>}
    </>
  );
}
