/** The form for a new access key, and the only display of its token. */

import type { CreatedKey, KeyScope, Role } from "holdfast/admin";
import { Plus } from "lucide-react";
import { useState } from "react";
import { ENDPOINT } from "../session/address.js";
import { useSession } from "../session/session.js";
import { Button, Checkbox, CopyField, Field, Select } from "../ui/controls.js";
import { ActionDialog, Dialog } from "../ui/dialog.js";
import { Notice } from "../ui/states.js";
import { DEFAULT_VERBS, VERBS } from "./verbs.js";

const ROLES = {
  data: "Data: objects within its scopes",
  monitor: "Monitor: status and metrics",
  backup: "Backup: reads everything",
  admin: "Admin: everything",
};
const LIFETIMES_DAYS = { Never: 0, "In 1 day": 1, "In 7 days": 7, "In 30 days": 30, "In 90 days": 90, "In 1 year": 365 };
type Lifetime = keyof typeof LIFETIMES_DAYS;
type Scope = Required<KeyScope>;
const NEW_SCOPE: Scope = { bucket: "", prefix: "", verbs: DEFAULT_VERBS };

export function CreateKey({ onCreated, onClose }: { onCreated(key: CreatedKey): void; onClose(): void }) {
  const { admin } = useSession();
  const [name, setName] = useState("");
  const [role, setRole] = useState<Role>("data");
  const [scopes, setScopes] = useState([NEW_SCOPE]);
  const [lifetime, setLifetime] = useState<Lifetime>("Never");
  const create = () => {
    const expires = lifetime === "Never" ? undefined : new Date(Date.now() + LIFETIMES_DAYS[lifetime] * 86_400_000);
    return admin.createKey({ name, role, expires, ...(role === "data" && { scopes }) }).then(onCreated);
  };
  return (
    <ActionDialog title="New access key" confirm="Create key" action={create} onClose={onClose}>
      <Field label="Name" required value={name} onValue={setName} />
      <Select<Role> label="Role" value={role} options={Object.keys(ROLES) as Role[]} labels={ROLES} onValue={setRole} />
      {role === "data" && (
        <>
          {[...scopes.entries()].map(([at, scope]) => (
            <fieldset key={at} className="stack card" aria-label={`Scope ${at + 1}`}>
              <ScopeFields scope={scope} needsBucket={at > 0} onValue={(next) => setScopes(scopes.map((each, index) => (index === at ? next : each)))} />
            </fieldset>
          ))}
          <div className="row">
            <Button icon={Plus} onClick={() => setScopes([...scopes, NEW_SCOPE])}>
              Add scope
            </Button>
            {scopes.length > 1 && <Button onClick={() => setScopes(scopes.slice(0, -1))}>Remove last scope</Button>}
          </div>
        </>
      )}
      <Select label="Expires" value={lifetime} options={Object.keys(LIFETIMES_DAYS) as Lifetime[]} onValue={setLifetime} />
    </ActionDialog>
  );
}

/** A further scope `needsBucket`: left empty by mistake, it would open all buckets. */
function ScopeFields({ scope, needsBucket, onValue }: { scope: Scope; needsBucket: boolean; onValue(scope: Scope): void }) {
  const { bucket, prefix, verbs } = scope;
  return (
    <>
      <div className="pair">
        <Field label="Bucket" required={needsBucket} placeholder={needsBucket ? "" : "All buckets"} value={bucket} onValue={(bucket) => onValue({ ...scope, bucket })} />
        <Field label="Prefix" placeholder="All objects" value={prefix} onValue={(prefix) => onValue({ ...scope, prefix })} />
      </div>
      <fieldset>
        <legend>Permissions</legend>
        {VERBS.map((verb) => (
          <Checkbox
            key={verb}
            label={verb}
            checked={verbs.includes(verb)}
            onValue={(isOn) => onValue({ ...scope, verbs: isOn ? [...verbs, verb] : verbs.filter((each) => each !== verb) })}
          />
        ))}
      </fieldset>
    </>
  );
}

export function Credentials({ created, onClose }: { created: CreatedKey; onClose(): void }) {
  return (
    <Dialog title="Key created" onClose={onClose}>
      <Notice tone="warn">Copy the token now. It is not shown again.</Notice>
      <CopyField label="Key ID (S3 access key ID)" value={created.id} />
      <CopyField label="Token (S3 secret access key)" value={created.token} />
      <CopyField label="Endpoint" value={ENDPOINT} />
      <p className="muted">Holdfast's own clients and this console need only the token.</p>
      <div className="row end">
        <Button tone="primary" onClick={onClose}>
          Done
        </Button>
      </div>
    </Dialog>
  );
}
