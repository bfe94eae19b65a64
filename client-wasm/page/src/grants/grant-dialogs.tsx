/** Creating, changing and revoking a grant. */

import type { Grant, GrantRole, Store } from "holdfast";
import { useState } from "react";
import { LifetimeSelect } from "../links/lifetime.js";
import { useSession } from "../session/session.js";
import { Field, Select } from "../ui/controls.js";
import { ActionDialog } from "../ui/dialog.js";
import { sentence } from "../ui/format.js";
import { Facts } from "../ui/layout.js";
import { recipientOf } from "./grants.js";

const KINDS = { user: "A user", email: "An e-mail address", group: "A group", invitation: "Whoever accepts an invitation" };
const ROLES = { viewer: "Viewer", editor: "Editor" };

interface Props {
  store: Store;
  onClose(): void;
}

export function CreateGrantDialog({ store, path, onCreated, onClose }: Props & { path: string; onCreated(grant: Grant): void }) {
  const { queries } = useSession();
  const [kind, setKind] = useState<keyof typeof KINDS>("user");
  const [role, setRole] = useState<GrantRole>("viewer");
  const [form, setForm] = useState({ path, user: "", email: "", claim: "", value: "", issuer: "", expiresIn: "" });
  const bind = (name: keyof typeof form) => ({ value: form[name], onValue: (value: string) => setForm({ ...form, [name]: value }) });
  const isFolder = form.path.endsWith("/");
  const create = async (signal: AbortSignal) => {
    const target = isFolder ? form.path : await store.head(form.path, { signal });
    if (target === null) throw new Error("There is no such file. A folder's path ends with a slash.");
    const options = { role, signal, issuer: form.issuer.trim() || undefined, expiresIn: form.expiresIn || undefined };
    const recipients = {
      user: { user: form.user.trim() },
      email: { email: form.email.trim() },
      group: { claim: form.claim.trim(), value: form.value.trim() },
    };
    const { grants } = store;
    onCreated(await (kind === "invitation" ? grants.invite(target, options) : grants.create(target, { ...options, to: recipients[kind] })));
    await queries.invalidateQueries({ queryKey: ["grants", store.bucket] });
  };
  return (
    <ActionDialog title="New grant" confirm="Create grant" action={create} onClose={onClose}>
      <Field label="Path" required hint="A file, or a folder with its final slash." {...bind("path")} />
      <Select label="Share with" value={kind} options={Object.keys(KINDS) as (typeof kind)[]} labels={KINDS} onValue={setKind} />
      {kind === "user" && <Field label="User" required hint="The sub claim of the user's token." {...bind("user")} />}
      {kind === "email" && <Field label="Address" inputMode="email" required hint="The user's token must say that it is verified." {...bind("email")} />}
      {kind === "group" && (
        <div className="pair">
          <Field label="Claim" required placeholder="teams" {...bind("claim")} />
          <Field label="Group" required {...bind("value")} />
        </div>
      )}
      <div className="pair">
        <Select label="Role" value={role} options={["viewer", "editor"]} labels={ROLES} onValue={setRole} />
        <LifetimeSelect {...bind("expiresIn")} />
      </div>
      <small>
        {role === "viewer"
          ? `A viewer reads ${isFolder ? "and lists the folder, including later uploads" : "the file until its content changes"}.`
          : `An editor reads, writes and deletes ${isFolder ? "everything in the folder" : "any file of this name"}.`}
      </small>
      <Field label="Issuer" placeholder="Your own, or default" {...bind("issuer")} />
    </ActionDialog>
  );
}

export function RoleDialog({ store, grant, onClose }: Props & { grant: Grant }) {
  const { queries } = useSession();
  const role = grant.role === "viewer" ? "editor" : "viewer";
  const change = async (signal: AbortSignal) => {
    await store.grants.setRole(grant.id, role, { signal });
    await queries.invalidateQueries({ queryKey: ["grants", store.bucket] });
  };
  return (
    <ActionDialog title="Change this grant's role?" confirm={`Make ${role}`} action={change} onClose={onClose}>
      <Facts facts={{ Path: grant.path, Recipient: recipientOf(grant), "Current role": ROLES[grant.role] }} />
      <p>{role === "editor" ? "An editor also writes and deletes." : "A viewer only reads. Unfinished uploads through this grant are discarded."}</p>
    </ActionDialog>
  );
}

export function RevokeGrantDialog({ store, grant, onClose }: Props & { grant: Grant }) {
  const { queries } = useSession();
  const revoke = async (signal: AbortSignal) => {
    await store.grants.revoke(grant.id, { signal });
    await queries.invalidateQueries({ queryKey: ["grants", store.bucket] });
  };
  return (
    <ActionDialog title="Revoke this grant?" confirm="Revoke grant" tone="danger" action={revoke} onClose={onClose}>
      <Facts facts={{ Path: grant.path, Recipient: recipientOf(grant), Role: sentence(grant.role) }} />
      <p>Its requests, transfers and signed links end. Other grants are not affected.</p>
    </ActionDialog>
  );
}
