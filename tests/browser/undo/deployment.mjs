// One secured node, whose clock is the tests' own, with a bucket for each kind of setting.

import { setTimeout as sleep } from "node:timers/promises";

import { Store } from "../../../client-wasm/js/dist/inline.js";
import { SecuredNode } from "../../harness/secured-node.mjs";
import { binary } from "../../harness/settings.mjs";

const BASIC = ["read", "list", "create", "replace", "delete"];
const allow = [
  { prefix: "users/{sub}/", verbs: [...BASIC, "history", "purge"] },
  { prefix: "basic/{sub}/", verbs: BASIC },
  { prefix: "cautious/{sub}/", verbs: ["read", "list", "create", "replace", "history"] },
];
const BUCKETS = { trash: { trash: "30d", allow }, locked: { lock: {}, allow }, plain: { allow } };

export const DAY_MS = 86_400_000;

/** Each scenario is a user of its own. */
export async function deploy(scope) {
  const node = await SecuredNode.start(scope, binary);
  const [endpoints, { adminKey }] = [node.url, node];
  const adminStore = (bucket) => new Store({ bucket, endpoints, token: adminKey });
  await Promise.all(Object.entries(BUCKETS).map(([name, config]) => adminStore(name).buckets.create(name, config)));
  return ({ name: user }) => {
    const optionsFor = (more) => ({ bucket: "trash", endpoints, token: node.issuer.token(user), ...more });
    const storeWith = (more) => new Store(optionsFor(more));
    return { user, folder: `users/${user}/`, store: storeWith(), storeWith, optionsFor, adminStore, endpoints, adminKey };
  };
}

export async function all(iterable) {
  const entries = [];
  for await (const entry of iterable) entries.push(entry);
  return entries;
}

export const textOf = async (response) => (await response).text();

/** The current objects under `folder`, as `{ name: text }`. */
export async function contents(store, folder) {
  const keys = (await all(store.list(folder))).map(({ key }) => key);
  return Object.fromEntries(await Promise.all(keys.map(async (key) => [key.slice(folder.length), await textOf(store.get(key))])));
}

/** A time in a later millisecond than all finished writes, and an earlier one than all that follow. */
export async function moment() {
  await sleep(5);
  const time = new Date();
  await sleep(5);
  return time;
}

/** A `fetch` that loses the response to every other request of the service Versions that `matches`. */
export function losingResponses(matches) {
  const losing = async (url, init) => {
    const response = await fetch(url, init);
    if (!String(url).includes(".Versions/") || !(await matches(String(url), init)) || losing.seen++ % 2 === 1) return response;
    await response.arrayBuffer();
    throw new TypeError("fetch failed");
  };
  return Object.assign(losing, { seen: 0 });
}
