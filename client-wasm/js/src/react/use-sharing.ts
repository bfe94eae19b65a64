/** `useGrants`, `useReceivedGrants` and `useShareLinks`. */

import type { Grant, StoreGrants } from "../grant-types.js";
import type { BaseStore } from "../store.js";
import type { GrantsState, ReceivedGrantsState, ShareLinksState } from "./types.js";
import { listHook, useList } from "./use-list.js";

const GIVEN = /* @__PURE__ */ listHook({
  name: "useGrants",
  topic: "grants",
  fetch: (store, prefix, call) => store.grants.list(prefix, call),
  show: ({ items }) => ({ grants: items }),
  commands: ({ grants: { create, invite, setRole, revoke } }) => ({ create, invite, setRole, revoke }),
});

const RECEIVED = /* @__PURE__ */ listHook({
  name: "useReceivedGrants",
  topic: "grants",
  fetch: (store, _, call) => store.grants.received(call),
  show: ({ items }) => ({ grants: [...items].sort(newestFirst) }),
  commands: ({ grants: { accept, revoke } }) => ({ accept, leave: revoke }),
});

const LINKS = /* @__PURE__ */ listHook({
  name: "useShareLinks",
  topic: "links",
  fetch: (store, prefix, call) => store.shares.list(prefix, call),
  show: ({ items }) => ({ links: items }),
  commands: ({ shares: { create, createFolder, revoke } }) => ({ create, createFolder, revoke }),
});

/** Who has access to the paths that begin with `prefix`. Needs the verb `grant` on it. */
export function useGrants(store: BaseStore, prefix = ""): GrantsState & Pick<StoreGrants, "setRole"> {
  return useList(GIVEN, store, prefix);
}

/** What others have shared with the user. */
export function useReceivedGrants(store: BaseStore): ReceivedGrantsState {
  return useList(RECEIVED, store, "");
}

/** The user's own links to the paths that begin with `prefix`. */
export function useShareLinks(store: BaseStore, prefix = ""): ShareLinksState {
  return useList(LINKS, store, prefix);
}

function newestFirst(a: Grant, b: Grant): number {
  return b.created.getTime() - a.created.getTime() || (a.id < b.id ? -1 : 1);
}
