/**
 * Previews of untrusted content. Text is only ever a form value. Media load from a node's URL, whose response is
 * sandboxed even in a tab of its own. Never use a blob URL or a frame here: those would have the console's origin.
 */

import { useQuery } from "@tanstack/react-query";
import type { ObjectInfo, Store } from "holdfast";
import { useState } from "react";
import { PdfPreview } from "../pdf/pdf-preview.js";
import { formatBytes } from "../ui/format.js";
import { Loaded } from "../ui/states.js";
import { isPdf, isResizable, kindOf, nameOf } from "./entry.js";

const TEXT_BYTES_MAX = 64 << 10;
/** Seeking in a long video makes new requests. */
const MEDIA_URL_MS = 4 * 3_600_000;
/** Fills the panel on a screen with two device pixels per CSS pixel. */
const PICTURE = { width: 800, height: 800, fit: "contain", format: "auto" } as const;
const ANIMATION_BYTES_MAX = 4 << 20;

interface Props {
  store: Store;
  info: ObjectInfo;
}

export function Preview({ store, info }: Props) {
  const kind = kindOf(info);
  if (info.size === 0) return <small>This file is empty.</small>;
  if (isPdf(info)) return <PdfPreview store={store} info={info} />;
  if (kind === "other" || (kind === "text" && info.contentEncoding))
    return <small>No preview for this file type.</small>;
  return kind === "text" ? <TextPreview store={store} info={info} /> : <MediaPreview store={store} info={info} />;
}

export function TextPreview({ store, info: { key, version, size }, versionId, label = "Preview" }: Props & { versionId?: string; label?: string }) {
  const range = { start: 0, end: Math.min(size, TEXT_BYTES_MAX) };
  const query = useQuery({
    queryKey: ["text", store.bucket, key, version, versionId],
    queryFn: async ({ signal }) => {
      const options = { signal, range };
      return (await (versionId ? store.versions.get(key, versionId, options) : store.get(key, options))).text();
    },
    gcTime: 0,
  });
  return (
    <Loaded query={query}>
      {(text) => (
        <>
          <textarea className="mono" aria-label={label} readOnly rows={12} value={text} />
          {size > range.end && <small>Showing the first {formatBytes(range.end)}.</small>}
        </>
      )}
    </Loaded>
  );
}

function MediaPreview({ store, info }: Props) {
  const { key, version } = info;
  // Resizing would stop an animation.
  const isSmallGif = info.contentType === "image/gif" && info.size <= ANIMATION_BYTES_MAX;
  const [source, setSource] = useState<"resized" | "original" | "none">(
    isResizable(info) && !isSmallGif ? "resized" : "original",
  );
  const image = source === "resized" ? PICTURE : {};
  const query = useQuery({
    queryKey: ["media", store.bucket, key, version, image],
    queryFn: ({ signal }) => store.signedUrl(key, { signal, version, expiresIn: MEDIA_URL_MS, ...image }),
    gcTime: 0,
  });
  // During an upgrade, nodes may refuse to sign image options.
  if (source === "resized" && query.isError) setSource("original");
  if (source === "none") return <small>The browser could not display this file.</small>;
  // Browsers show formats that nodes do not resize.
  const onError = () => setSource(source === "resized" ? "original" : "none");
  const Player = kindOf(info) === "audio" ? "audio" : "video";
  return (
    <Loaded query={query}>
      {(src) =>
        kindOf(info) === "image" ? (
          <img src={src} alt={nameOf(info)} onError={onError} />
        ) : (
          <Player src={src} controls preload="metadata" onError={onError} />
        )
      }
    </Loaded>
  );
}
