/** Creates and lists the share links of one file. */

import { useMutation } from "@tanstack/react-query";
import type { ObjectInfo, ShareLink, Store } from "holdfast";
import { Plus } from "lucide-react";
import { useState } from "react";
import { Button, Checkbox, CopyField, Form, Select } from "../ui/controls.js";
import { codeOf } from "../ui/errors.js";
import { formatDate, formatNumber } from "../ui/format.js";
import { ErrorNotice, Loaded } from "../ui/states.js";
import { RevokeDialog } from "./revoke-dialog.js";
import { reachOf, useLinks } from "./use-links.js";

const LIFETIMES = { Never: "", "In 1 hour": "1h", "In 1 day": "1d", "In 7 days": "7d", "In 30 days": "30d", "In 1 year": "365d" };
type Lifetime = keyof typeof LIFETIMES;
const LINKS_MAX = 50;

export function ObjectLinks({ store, info }: { store: Store; info: ObjectInfo }) {
  const [lifetime, setLifetime] = useState<Lifetime>("Never");
  const [follows, setFollows] = useState(false);
  const [revoking, setRevoking] = useState<ShareLink>();
  const query = useLinks(store, info.key);
  const create = useMutation({
    mutationFn: async () => {
      const expiresIn = LIFETIMES[lifetime];
      await store.shares.create(follows ? info.key : info, { ...(expiresIn && { expiresIn }) });
      await query.refetch();
    },
  });
  return (
    <>
      <Form onSubmit={() => create.mutate()}>
        <Select label="Expires" value={lifetime} options={Object.keys(LIFETIMES) as Lifetime[]} onValue={setLifetime} />
        <div className="row wrap spread">
          <Checkbox label="Also later files of this name" checked={follows} onValue={setFollows} />
          <Button type="submit" tone="primary" icon={Plus} busy={create.isPending}>
            Create link
          </Button>
        </div>
      </Form>
      <ErrorNotice error={create.error} />
      {codeOf(create.error) === "forbidden" && (
        <small>
          Share links need the permissions <code>read</code> and <code>share</code>. A signed link needs only{" "}
          <code>read</code>.
        </small>
      )}
      <Loaded query={query}>
        {(links) => <LinkList links={links.filter(({ key }) => key === info.key)} info={info} onRevoke={setRevoking} />}
      </Loaded>
      {revoking && <RevokeDialog store={store} link={revoking} onClose={() => setRevoking(undefined)} />}
    </>
  );
}

function LinkList({ links, info, onRevoke }: { links: ShareLink[]; info: ObjectInfo; onRevoke(link: ShareLink): void }) {
  if (links.length === 0) return <small>No share links yet.</small>;
  return (
    <>
      <ul className="links" aria-label="Share links">
        {links.slice(0, LINKS_MAX).map((link) => (
          <li key={link.id}>
            <CopyField label="Link" isLabelHidden value={link.url} />
            <div className="row">
              <small className="grow">
                {link.expires ? `Expires ${formatDate(link.expires)}` : "Never expires"}
                {`, ${link.version && link.version !== info.version ? "for a replaced version" : reachOf(link).toLowerCase()}`}
                <br />
                By {link.creator}, {formatDate(link.created)}
              </small>
              <Button onClick={() => onRevoke(link)}>Revoke</Button>
            </div>
          </li>
        ))}
      </ul>
      {links.length > LINKS_MAX && (
        <small>
          Showing the {LINKS_MAX} newest of {formatNumber(links.length)}.
        </small>
      )}
    </>
  );
}
