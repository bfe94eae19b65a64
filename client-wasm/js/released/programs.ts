/** Code that compiled with a released package. `tsc` is the test, so never edit this file to make it pass. */

import type { AccessKey, Admin } from "../src/admin.js";
import type { Grants, ShareLink, Store } from "../src/index.js";
import type { ShareLinksState } from "../src/react.js";

// These compiled with 0.2.0.

const key: AccessKey = { id: "", accessKeyId: "", name: "", role: "data", bucket: "", prefix: "", verbs: ["read"], created: new Date() };
const link: ShareLink = { id: "", key: "", version: undefined, url: "", creator: undefined, created: new Date(), expires: null };

export async function copyKeys(admin: Admin): Promise<void> {
  const keys: AccessKey[] = await admin.listKeys();
  for (const { id: _id, accessKeyId: _accessKeyId, created: _created, ...rest } of keys) await admin.createKey(rest);
}

// These compiled with 0.3.0.

export const fullKey: AccessKey = { ...key, scopes: [], policies: [], disabled: false };
export const fullLink: ShareLink = { ...link, pinned: false, folder: false, lists: false };

export async function readKeys(admin: Admin): Promise<[number, number, boolean][]> {
  return (await admin.listKeys()).map(({ scopes, policies, disabled }) => [scopes.length, policies.length, disabled]);
}

export async function readLinks({ shares }: Store, state: ShareLinksState): Promise<boolean[]> {
  const created = [await shares.create("a"), await shares.createFolder("a/"), await state.create("a")];
  const listed = [...(await shares.list()), ...(await shares.listAll()), ...state.links];
  return [...created, ...listed].flatMap(({ pinned, folder, lists }) => [pinned, folder, lists]);
}

export function wrapGrants({ grants }: Store): Grants {
  const { create, invite, accept, list, received, revoke } = grants;
  return { create, invite, accept, list, received, revoke };
}
