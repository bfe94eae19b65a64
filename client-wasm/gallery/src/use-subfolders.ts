/** The folders in a folder. A listing has only those that hold an object, but an empty name can still be shared, and must stay visible. */

import { useCallback, useMemo } from "react";

import { sharingUnder } from "./changes/sharing.js";
import { topOf } from "./file-tree.js";
import type { Library } from "./library.js";
import { useEndedTaskCount } from "./notices.js";
import { isFolder } from "./paths.js";
import { useFetched } from "./use-async.js";

interface SubfolderRequest {
  readonly library: Library;
  readonly folder: string;
  /** The prefixes of the folder's listing. */
  readonly prefixes: readonly string[];
}

/** The listed subfolders, and those that have a grant or link on them or inside them. Through a grant, only the listed ones. */
export function useSubfolders({ library, folder, prefixes }: SubfolderRequest): readonly string[] {
  const endedCount = useEndedTaskCount();
  const listed = JSON.stringify(prefixes);
  // biome-ignore lint/correctness/useExhaustiveDependencies: sharing is not live, so a task's end or a change of subfolders fetches it again.
  const { value: sharing } = useFetched(useCallback(() => sharingUnder(library, folder), [library, folder, endedCount, listed]));
  return useMemo(() => {
    const inside = (sharing ?? []).map(({ path }) => path).filter((path) => path !== folder && path.startsWith(folder));
    const shared = inside.map((path) => folder + topOf(path.slice(folder.length))).filter(isFolder);
    return [...new Set([...prefixes, ...shared])];
  }, [sharing, folder, prefixes]);
}
