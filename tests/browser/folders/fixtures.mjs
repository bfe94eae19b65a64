// Files, grants and URLs as the folder scenarios make and read them.

export const VIEWER = { to: { user: "bob" }, role: "viewer" };
export const EDITOR = { ...VIEWER, role: "editor" };
export const NONE_ENDED = { endedGrants: [], endedLinks: [], endedHidden: 0 };

export const objectsOf = async (store, prefix = "") => (await store.listPage(prefix)).objects;
export const keysOf = async (store, prefix) => (await objectsOf(store, prefix)).map(({ key }) => key);
export const idsOf = (items) => items.map(({ id }) => id).sort();
/** Each file's body is its first key. */
export const fill = (store, ...keys) => Promise.all(keys.map((key) => store.put(key, key, { metadata: { key } })));

/** All grants, then all links, each newest first. */
export async function sharingOf(admin, prefix = "") {
  return [...await admin.grants.list(prefix), ...await admin.shares.list(prefix)];
}

/** The body, or the status of an error. */
export async function textAt(url) {
  const response = await fetch(url);
  const text = await response.text();
  return response.ok ? text : response.status;
}

/** The body, or the code of an error. */
export function textOf(store, key) {
  return store.get(key).then((response) => response.text(), ({ code }) => code);
}
