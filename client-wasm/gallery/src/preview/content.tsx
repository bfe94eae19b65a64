/** What the previews share: the bytes to show, and the message in place of them. */

import type { ObjectInfo } from "holdfast";
import { type ReactNode, useCallback } from "react";

import { KindIcon } from "../kinds.js";
import type { Library } from "../library.js";
import { useFetched } from "../use-async.js";

export interface Content {
  readonly library: Library;
  readonly file: ObjectInfo;
  /** Names an earlier version. Absent for the current one. */
  readonly versionId?: string | undefined;
}

/** Fetches the content, or only its first `bytesMax` bytes. */
export function useBytes({ library: { store }, file: { key, size }, versionId }: Content, bytesMax = Infinity) {
  return useFetched(useCallback(async (signal: AbortSignal) => {
    const options = { signal, ...(size > bytesMax && { range: { start: 0, end: bytesMax } }) };
    const response = await (versionId === undefined ? store.get(key, options) : store.versions.get(key, versionId, options));
    return response.arrayBuffer();
  }, [store, key, size, versionId, bytesMax]));
}

export function NoPreview({ file, children }: { file: ObjectInfo; children: ReactNode }) {
  return (
    <div className="no-preview" role="status">
      <KindIcon file={file} size={64} strokeWidth={1} />
      <p>{children}</p>
    </div>
  );
}
