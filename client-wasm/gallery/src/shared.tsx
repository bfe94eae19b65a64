/** The recipient's side of grants: the list, one shared file or folder, and invitations. */

import { ForbiddenError, type Grant, type Store } from "holdfast";
import { useReceivedGrants } from "holdfast/react";
import { File, Folder, MailWarning, Users } from "lucide-react";
import { useCallback, useEffect } from "react";

import { Empty, NoAccess, Problem } from "./controls.js";
import { FolderView } from "./folder.js";
import type { Library } from "./library.js";
import { Items } from "./listing/items.js";
import { byName } from "./listing/order.js";
import { isFolder, nameOf } from "./paths.js";
import { useAsk } from "./questions.js";
import { hrefOf } from "./route.js";
import { grantText } from "./text.js";
import { useAction, useFetched } from "./use-async.js";

/** Nodes announce changes to files, but not to grants. */
const POLL_MS = 5_000;

export function SharedWithMe({ own: { store, root } }: { own: Library }) {
  const { grants: received, leave, loading, error } = usePolledGrants(store);
  // Users also receive what they share with their own groups.
  const grants = received.filter(({ path }) => !path.startsWith(root)).sort((a, b) => byName(a.path, b.path));
  const me = useFetched(useCallback((signal: AbortSignal) => store.whoami({ signal }), [store])).value;
  const action = useAction();
  const ask = useAsk();

  async function onLeave({ id, path }: Grant): Promise<void> {
    const question = { title: `Give up your access to “${nameOf(path)}”?`, text: "Only its owner can share it with you again.", action: "Leave" };
    if (await ask(question)) action.run(() => leave(id));
  }

  return (
    <>
      <h2 className="title">Shared with me</h2>
      {me?.emailProblem && (
        <p className="notice" role="note">
          <MailWarning size={20} />
          <span>
            Files that are shared with your e-mail address do not reach you, because your sign-in does not prove
            the address: {me.emailProblem}. Ask the sender for an invitation link.
          </span>
        </p>
      )}
      <Problem error={action.error ?? error} />
      <ul id="received" className="rows">
        {grants.map((grant) => (
          <li key={grant.id} className="row">
            {isFolder(grant.path) ? <Folder className="folder" /> : <File strokeWidth={1.5} />}
            <a className="grow" href={hrefOf({ grant: grant.id })}>
              <div className="name">{nameOf(grant.path)}</div>
              <small>{grantText(grant)}</small>
            </a>
            {grant.to && "claim" in grant.to
              ? <small className="badge name">{grant.to.value}</small>
              : <button type="button" onClick={() => onLeave(grant)}>Leave</button>}
          </li>
        ))}
      </ul>
      {grants.length === 0 && !loading && !error && (
        <Empty icon={Users} title="Nothing is shared with you">{me && `Others can share with you as ${me.email ?? `the user ${me.user}`}.`}</Empty>
      )}
    </>
  );
}

export function SharedItem({ own, id, folder }: { own: Library; id: string; folder: string | undefined }) {
  const { grants, loading, error } = usePolledGrants(own.store);
  const grant = grants.find((received) => received.id === id);
  if (grant === undefined) return loading || error ? <Problem error={error} /> : <NoAccess />;
  const library = { ...own, store: own.store.through(grant), root: grant.path, grant };
  // After a rename the grant has a new path, while the address may still name the old one.
  const shown = folder?.startsWith(grant.path) ? folder : grant.path;
  return isFolder(grant.path) ? <FolderView key={shown} library={library} folder={shown} /> : <SharedFile library={library} />;
}

/** It takes a click, because mail scanners open links, and the wrong account may be signed in. */
export function Invitation({ store, invitation }: { store: Store; invitation: string }) {
  const { accept } = useReceivedGrants(store);
  const { submit, isBusy, error } = useAction();
  return (
    <form className="panel" onSubmit={submit(async () => location.replace(hrefOf({ grant: (await accept(invitation)).id })))}>
      <h2>You are invited to shared files</h2>
      <p>Only one account can accept. The sender will see your e-mail address.</p>
      <button type="submit" className="primary" disabled={isBusy}>Accept invitation</button>
      <Problem error={error instanceof ForbiddenError ? "This invitation is used, expired or revoked." : error} />
    </form>
  );
}

/** A file's grant cannot list. */
function SharedFile({ library }: { library: Library }) {
  const { store, root } = library;
  const { value: file, error } = useFetched(useCallback((signal: AbortSignal) => store.head(root, { signal }), [store, root]));
  if (file === undefined) return <Problem error={error} />;
  return <><h2 className="title">{nameOf(root)}</h2><Items library={library} folders={[]} files={file ? [file] : []}><NoAccess /></Items></>;
}

function usePolledGrants(store: Store) {
  const received = useReceivedGrants(store);
  useEffect(() => {
    const timer = setInterval(() => document.hidden || received.refresh(), POLL_MS);
    return () => clearInterval(timer);
  }, [received.refresh]);
  return received;
}
