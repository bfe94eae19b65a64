/** Who has access to a file or folder: gives, lists, changes and revokes grants. */

import type { Grant, GrantRole, ObjectInfo, Recipient } from "holdfast";
import { useGrants } from "holdfast/react";
import { MailWarning } from "lucide-react";
import { useCallback, useState } from "react";

import { ensureMarker } from "./changes/sharing.js";
import { CopyField, Problem } from "./controls.js";
import type { Library } from "./library.js";
import { covers, isFolder, nameOf } from "./paths.js";
import { hrefOf } from "./route.js";
import { dateText, ROLES } from "./text.js";
import { useAction, useFetched } from "./use-async.js";

const KINDS = {
  "E-mail": { example: "bob@example.com", recipient: (email: string) => ({ email }) },
  User: { example: "bob", recipient: (user: string) => ({ user }) },
  Group: { example: "staff", recipient: (value: string) => ({ claim: "teams", value }) },
  Invitation: undefined,
};

export function People({ library: { store, root }, item }: { library: Library; item: ObjectInfo | string }) {
  const path = typeof item === "string" ? item : item.key;
  // From the root, because a grant on an enclosing folder gives access too.
  const { grants, create, invite, setRole: changeRole, revoke, error } = useGrants(store, root);
  const [kindName, setKindName] = useState<keyof typeof KINDS>("E-mail");
  const [who, setWho] = useState("");
  const [role, setRole] = useState<GrantRole>("viewer");
  const action = useAction();
  // The recipient's token comes from the same provider, so it would lack what the sharer's lacks.
  const me = useFetched(useCallback((signal: AbortSignal) => store.whoami({ signal }), [store]));
  const emailProblem = kindName === "E-mail" ? me.value?.emailProblem : undefined;
  const kind = emailProblem ? undefined : KINDS[kindName];
  // Grants add up, so a second grant could not make an editor a viewer.
  const shareWith = async (to: Recipient) => {
    // The form can be sent before the node has told of a problem.
    if ("email" in to && me.value === undefined && (await store.whoami()).emailProblem) {
      me.refresh();
      return;
    }
    const existing = (await store.grants.list(path)).filter((grant) => isOn(grant, item) && isFor(grant, to));
    if (existing.length === 0) await create(item, { to, role });
    for (const { id } of existing) await changeRole(id, role);
  };
  const add = async () => {
    await ensureMarker(store, path);
    await (kind ? shareWith(kind.recipient(who.trim())) : invite(item, { role }));
    setWho("");
  };

  return (
    <div className="people">
      {emailProblem && (
        <p className="notice" role="note">
          <MailWarning size={20} />
          <span>
            Sharing by e-mail would not reach anybody who signs in as you do: {emailProblem}. Send an invitation link instead.
          </span>
        </p>
      )}
      <form onSubmit={action.submit(add)}>
        <select aria-label="Share by" value={kindName} onChange={({ target }) => setKindName(target.value as keyof typeof KINDS)}>
          {Object.keys(KINDS).map((name) => <option key={name}>{name}</option>)}
        </select>
        {kind
          ? <input aria-label="Recipient" required autoCapitalize="none" placeholder={kind.example} value={who} onChange={({ target }) => setWho(target.value)} />
          : <small>A link for one person</small>}
        {/* A file's editor would also see any later file of its name, so only folders have editors. */}
        <select aria-label="Role" disabled={!isFolder(path)} value={role} onChange={({ target }) => setRole(target.value as GrantRole)}>
          {Object.entries(ROLES).map(([value, text]) => <option key={value} value={value}>{text}</option>)}
        </select>
        <button type="submit" className="primary" disabled={action.isBusy}>{emailProblem ? "Create invitation" : "Add"}</button>
      </form>
      <Problem error={action.error ?? error} />
      <ul>
        {grants.filter((grant) => covers(grant.path, path)).map((grant) => (
          <li key={grant.id}>
            <div className="row">
              <span className="avatar" aria-hidden>{[...recipientText(grant)][0]}</span>
              <div className="grow">
                <div className="name">{recipientText(grant)}</div>
                <small>{ROLES[grant.role]}{grant.expires && ` · expires ${dateText(grant.expires)}`}</small>
              </div>
              {grant.path === path
                ? <button type="button" disabled={action.isBusy} onClick={() => action.run(() => revoke(grant.id))}>Revoke</button>
                : <small className="name">Through {nameOf(grant.path)}</small>}
            </div>
            {grant.invitation && <CopyField label="Invitation" value={new URL(hrefOf({ invitation: grant.invitation }), location.href).href} />}
          </li>
        ))}
      </ul>
    </div>
  );
}

/** A grant that is pinned to a file's earlier content does not count. */
function isOn({ path, pinned, pinnedHash }: Grant, item: ObjectInfo | string): boolean {
  return typeof item === "string" ? path === item : path === item.key && (!pinned || pinnedHash === item.hash);
}

function isFor({ to, acceptedEmail }: Grant, recipient: Recipient): boolean {
  if (to === null) return false;
  if ("email" in recipient) return recipient.email.toLowerCase() === ("email" in to ? to.email : acceptedEmail)?.toLowerCase();
  if ("user" in recipient) return "user" in to && to.user === recipient.user;
  return "claim" in to && to.claim === recipient.claim && to.value === recipient.value;
}

function recipientText({ to, acceptedEmail }: Grant): string {
  if (to === null) return "Invitation, not yet accepted";
  if ("user" in to) return acceptedEmail ?? to.user;
  return "email" in to ? to.email : `${to.value} (group)`;
}
