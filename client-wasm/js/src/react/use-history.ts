/** `useTrash` and `useVersions`. */

import type { BaseStore } from "../store.js";
import type { TrashState, UseHistoryOptions, VersionsState } from "./types.js";
import { listHook, useList } from "./use-list.js";

/** Each change fetches the list again. */
const LIMIT = 1_000;

const TRASH = /* @__PURE__ */ listHook({
  name: "useTrash",
  topic: "history",
  fetch: (store, prefix, call) => store.trash.list(prefix, call),
  show: ({ items, complete }) => ({ entries: items, complete }),
  commands: ({ trash: { undelete, purge, empty } }) => ({ undelete, purge, empty }),
});

const VERSIONS = /* @__PURE__ */ listHook({
  name: "useVersions",
  topic: "history",
  fetch: (store, key, call) => store.versions.list(key, call),
  show: ({ items, complete }) => ({ versions: items, complete }),
  commands: ({ versions: { restore, purge } }) => ({ restore, purge }),
});

/** The deleted objects whose keys begin with `prefix`. Needs the verbs `list` and `history`. */
export function useTrash(store: BaseStore, prefix = "", { limit = LIMIT }: UseHistoryOptions = {}): TrashState {
  return useList(TRASH, store, prefix, limit);
}

/** One key's versions. Needs the verb `history`. */
export function useVersions(store: BaseStore, key: string, { limit = LIMIT }: UseHistoryOptions = {}): VersionsState {
  return useList(VERSIONS, store, key, limit);
}
