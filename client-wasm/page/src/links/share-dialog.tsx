/** The links to one folder, or to one file: its permanent address if it is public, share links, and signed links. */

import { useQuery } from "@tanstack/react-query";
import type { ObjectInfo, Store } from "holdfast";
import { useState } from "react";
import { type Entry, keyOf, nameOf } from "../files/entry.js";
import { useSession } from "../session/session.js";
import { hrefOf } from "../shell/route.js";
import { Button, CopyField, Select } from "../ui/controls.js";
import { Dialog } from "../ui/dialog.js";
import { Loaded, Notice } from "../ui/states.js";
import { ObjectLinks } from "./object-links.js";
import { OPEN_CLUSTER } from "./open-cluster.js";

const KINDS = { share: "Share link: can be revoked", signed: "Signed link: up to 7 days" };
const LIFETIMES = { "1 hour": "1h", "1 day": "1d", "7 days": "7d" };
type Lifetime = keyof typeof LIFETIMES;

interface Props {
  store: Store;
  info: ObjectInfo;
}

export function ShareDialog({ store, entry, onClose }: { store: Store; entry: Entry; onClose(): void }) {
  const { hasToken } = useSession();
  const [kind, setKind] = useState<keyof typeof KINDS>("share");
  const file = typeof entry === "string" ? undefined : { store, info: entry };
  return (
    <Dialog title={`Share ${nameOf(entry)}`} onClose={onClose}>
      {file ? <PermanentLink {...file} /> : <p>{hasToken ? "Anyone with a link can read the whole folder, including later uploads." : OPEN_CLUSTER}</p>}
      {hasToken && file && <Select label="Kind of link" value={kind} options={["share", "signed"]} labels={KINDS} onValue={setKind} />}
      {hasToken && (file && kind === "signed" ? <SignedLink {...file} /> : <ObjectLinks store={store} entry={entry} />)}
      <div className="row">
        <span className="grow">{hasToken && <a href={hrefOf("grants", store.bucket, keyOf(entry))}>Share with people</a>}</span>
        <Button onClick={onClose}>Done</Button>
      </div>
    </Dialog>
  );
}

function PermanentLink({ store, info }: Props) {
  const { hasToken } = useSession();
  const { data: url } = useQuery({
    queryKey: ["permanent", store.bucket, info.key],
    queryFn: async ({ signal }) => {
      const plain = await store.url(info.key);
      // Trying the link covers `public_read` and anonymous rules alike, and needs no right to read the bucket's settings.
      const isPublic = !hasToken || (await fetch(plain, { method: "HEAD", cache: "no-store", signal })).ok;
      return isPublic ? plain : null;
    },
    gcTime: 0,
  });
  if (!url) return null;
  return (
    <>
      <CopyField label="Permanent link" value={url} />
      <Notice tone="warn">
        {hasToken ? "This file is public: anyone can read it at this address, even after you revoke a link." : OPEN_CLUSTER}
      </Notice>
    </>
  );
}

function SignedLink({ store, info }: Props) {
  const [lifetime, setLifetime] = useState<Lifetime>("1 hour");
  const query = useQuery({
    queryKey: ["signed", store.bucket, info.key, lifetime],
    queryFn: ({ signal }) => store.signedUrl(info.key, { signal, expiresIn: LIFETIMES[lifetime] }),
    gcTime: 0,
  });
  return (
    <>
      <Select label="Expires in" value={lifetime} options={Object.keys(LIFETIMES) as Lifetime[]} onValue={setLifetime} />
      <Loaded query={query}>{(url) => <CopyField label="Link" value={url} />}</Loaded>
      <small>Anyone with the link can read this file until it expires. It is not listed, and cannot be revoked singly.</small>
    </>
  );
}
