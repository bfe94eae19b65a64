/** Lists and revokes the links of one file or folder, or else of the whole library, and creates them. */

import type { ObjectInfo } from "holdfast";
import { useShareLinks } from "holdfast/react";
import { useState } from "react";

import { ensureMarker } from "./changes/sharing.js";
import { CopyField, Problem } from "./controls.js";
import type { Library } from "./library.js";
import { covers, nameOf } from "./paths.js";
import { dateText } from "./text.js";
import { useAction } from "./use-async.js";

export function ShareLinks({ library: { store, root }, item }: { library: Library; item?: ObjectInfo | string }) {
  const path = typeof item === "string" ? item : item?.key;
  const { links, create, createFolder, revoke, loading, error } = useShareLinks(store, root);
  const [expiresIn, setExpiresIn] = useState("");
  const action = useAction();
  const options = { ...(expiresIn && { expiresIn }) };

  async function linkFolder(folder: string): Promise<void> {
    await ensureMarker(store, folder);
    await createFolder(folder, { ...options, list: true });
  }

  return (
    <div className="links">
      <p>Anyone with a link can open the originals, including a photo's location. A folder's link covers later uploads.</p>
      {item && (
        // A link to an object is pinned, so it never opens a later file of the same name.
        <form className="row" onSubmit={action.submit(() => (typeof item === "string" ? linkFolder(item) : create(item, options)))}>
          <select className="grow" aria-label="Lifetime" value={expiresIn} onChange={({ target }) => setExpiresIn(target.value)}>
            <option value="">Until revoked</option>
            <option value="1d">For a day</option>
            <option value="30d">For 30 days</option>
          </select>
          <button type="submit" disabled={action.isBusy}>Create link</button>
        </form>
      )}
      <Problem error={action.error ?? error} />
      {links.length === 0 && !item && !loading && !error && <p>You have no links. Share a file or folder to create one.</p>}
      <ul>
        {links.filter(({ key }) => path === undefined || covers(key, path)).map((link) => (
          <li key={link.id}>
            {link.key !== path && <div className="name">{link.folder && "All of "}{nameOf(link.key)}</div>}
            <CopyField label="Link" value={link.url}>
              <button type="button" disabled={action.isBusy} onClick={() => action.run(() => revoke(link.id))}>Revoke</button>
            </CopyField>
            <small>{link.expires ? `Expires ${dateText(link.expires)}` : `Created ${dateText(link.created)}`}</small>
          </li>
        ))}
      </ul>
    </div>
  );
}
