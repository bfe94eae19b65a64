/** Creates and lists the share links of one file or folder. */

import { useMutation } from "@tanstack/react-query";
import type { ImageOptions, ShareLink, Store } from "holdfast";
import { Plus } from "lucide-react";
import { useState } from "react";
import { type Entry, keyOf } from "../files/entry.js";
import { Button, Checkbox, CopyField, Form, Select } from "../ui/controls.js";
import { codeOf } from "../ui/errors.js";
import { formatDate, formatNumber } from "../ui/format.js";
import { ErrorNotice, Loaded } from "../ui/states.js";
import { LifetimeSelect } from "./lifetime.js";
import { RevokeDialog } from "./revoke-dialog.js";
import { reachOf, useLinks } from "./use-links.js";

const LINKS_MAX = 50;
/** A folder link's choices, by the pixels of a picture's longer side. */
const SIZES = ["", "800", "1600", "2048"];
const SIZE_LABELS = Object.fromEntries(SIZES.map((size) => [size, size ? `Only pictures, up to ${size} pixels` : "All files, as originals"]));

export function ObjectLinks({ store, entry }: { store: Store; entry: Entry }) {
  const [lifetime, setLifetime] = useState("");
  const [list, setList] = useState(true);
  const [size, setSize] = useState("");
  const [follows, setFollows] = useState(false);
  const [revoking, setRevoking] = useState<ShareLink>();
  const query = useLinks(store, keyOf(entry));
  const create = useMutation({
    mutationFn: async () => {
      const expiresIn = lifetime || undefined;
      const image: ImageOptions = size ? { width: Number(size), height: Number(size), fit: "contain" } : {};
      if (typeof entry === "string") await store.shares.createFolder(entry, { list, expiresIn, ...image });
      else await store.shares.create(follows ? entry.key : entry, { expiresIn });
      await query.refetch();
    },
  });
  return (
    <>
      <Form onSubmit={() => create.mutate()}>
        <LifetimeSelect value={lifetime} onValue={setLifetime} />
        {typeof entry === "string" && <Select label="Opens" value={size} options={SIZES} labels={SIZE_LABELS} onValue={setSize} />}
        <div className="row wrap spread">
          {typeof entry === "string" ? (
            <Checkbox label="Show a list of its files" checked={list} onValue={setList} />
          ) : (
            <Checkbox label="Also later files of this name" checked={follows} onValue={setFollows} />
          )}
          <Button type="submit" tone="primary" icon={Plus} busy={create.isPending}>
            Create link
          </Button>
        </div>
      </Form>
      <ErrorNotice error={create.error} />
      {codeOf(create.error) === "forbidden" && (
        <small>
          Share links need the permissions <code>read</code> and <code>share</code>.{" "}
          {typeof entry === "string" ? <>A list also needs <code>list</code>.</> : <>A signed link needs only <code>read</code>.</>}
        </small>
      )}
      <Loaded query={query}>
        {(links) => <LinkList links={links.filter(({ key }) => key === keyOf(entry))} entry={entry} onRevoke={setRevoking} />}
      </Loaded>
      {revoking && <RevokeDialog store={store} link={revoking} onClose={() => setRevoking(undefined)} />}
    </>
  );
}

function LinkList({ links, entry, onRevoke }: { links: ShareLink[]; entry: Entry; onRevoke(link: ShareLink): void }) {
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
                {`, ${link.version && typeof entry !== "string" && link.version !== entry.version ? "for a replaced version" : reachOf(link).toLowerCase()}`}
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
