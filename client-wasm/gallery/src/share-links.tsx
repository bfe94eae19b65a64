/** Lists and revokes the share links of one photo or of the whole library, and creates them for a photo. */

import type { ObjectInfo, ShareLink } from "holdfast";
import { Check, Copy } from "lucide-react";
import { useEffect, useState } from "react";

import { IconButton, Problem, useAction } from "./controls.js";
import type { Library } from "./library.js";
import { dateText, nameOf } from "./text.js";

export function ShareLinks({ library: { store, folder }, photo }: { library: Library; photo?: ObjectInfo }) {
  const [links, setLinks] = useState<readonly ShareLink[]>();
  const [expiresIn, setExpiresIn] = useState("");
  const [copied, setCopied] = useState<string>();
  const { run, isBusy, error } = useAction();
  const key = photo?.key;
  useEffect(() => {
    let isCurrent = true;
    run(async () => {
      const found = await store.shares.list(key ?? folder);
      if (isCurrent) setLinks(found.filter((link) => key === undefined || link.key === key));
    });
    return () => {
      isCurrent = false;
    };
  }, [run, store, folder, key]);

  // A link to the object is pinned, so it never opens a later photo of the same name.
  const create = (object: ObjectInfo) => run(async () => {
    const link = await store.shares.create(object, { ...(expiresIn && { expiresIn }) });
    setLinks((others = []) => [link, ...others]);
  });
  const revoke = (id: string) => run(async () => {
    await store.shares.revoke(id);
    setLinks((all) => all?.filter((link) => link.id !== id));
  });
  const copy = ({ id, url }: ShareLink) => run(() => navigator.clipboard.writeText(url).then(() => setCopied(id)));

  return (
    <div className="links">
      <p>Anyone with a link can open the original file, including any location that it records.</p>
      {photo && (
        <div className="row">
          <select className="grow" aria-label="Lifetime" value={expiresIn} onChange={({ target }) => setExpiresIn(target.value)}>
            <option value="">Until revoked</option>
            <option value="1d">For a day</option>
            <option value="30d">For 30 days</option>
          </select>
          <button type="button" className="primary" disabled={isBusy || links === undefined} onClick={() => create(photo)}>Create link</button>
        </div>
      )}
      <Problem error={error} />
      {links?.length === 0 && !photo && <p>You have no links. Open a photo to create one.</p>}
      <ul>
        {links?.map((link) => (
          <li key={link.id}>
            {!photo && <div className="name">{nameOf(link.key)}</div>}
            <div className="row">
              <input className="grow" aria-label="Link" readOnly value={link.url} onFocus={({ target }) => target.select()} />
              <IconButton icon={copied === link.id ? Check : Copy} label="Copy link" onClick={() => copy(link)} />
              <button type="button" disabled={isBusy} onClick={() => revoke(link.id)}>Revoke</button>
            </div>
            <small>{link.expires ? `Expires ${dateText(link.expires)}` : `Created ${dateText(link.created)}`}</small>
          </li>
        ))}
      </ul>
    </div>
  );
}
