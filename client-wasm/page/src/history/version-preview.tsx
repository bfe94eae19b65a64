/**
 * Previews a version, which no signed URL can name. A picture is decoded into a canvas, since a blob URL would have the
 * console's origin.
 */

import { useQuery } from "@tanstack/react-query";
import type { ObjectVersion, Store } from "holdfast";
import { isPdf, kindOf, nameOf } from "../files/entry.js";
import { Preview, TextPreview } from "../files/preview.js";
import { PdfPreview } from "../pdf/pdf-preview.js";
import { Loaded } from "../ui/states.js";

const PICTURE_BYTES_MAX = 16 << 20;
/** Fills the panel on a screen with two device pixels per CSS pixel. */
const PIXELS_MAX = 800;
const NO_PREVIEW = <small>No preview of this version. Download it instead.</small>;

interface Props {
  store: Store;
  version: ObjectVersion;
}

export function VersionPreview({ store, version }: Props) {
  const kind = version.contentEncoding ? "other" : kindOf(version);
  if (version.current || version.size === 0) return <Preview store={store} info={version} />;
  if (isPdf(version)) return <PdfPreview key={version.versionId} store={store} info={version} versionId={version.versionId} />;
  if (kind === "text") return <TextPreview store={store} info={version} versionId={version.versionId} />;
  return kind === "image" && version.size <= PICTURE_BYTES_MAX ? <Picture store={store} version={version} /> : NO_PREVIEW;
}

function Picture({ store, version }: Props) {
  const { key, versionId } = version;
  const query = useQuery({
    queryKey: ["picture", store.bucket, key, versionId],
    queryFn: async ({ signal }) => {
      const blob = await (await store.versions.get(key, versionId, { signal })).blob();
      return createImageBitmap(blob).catch(() => null);
    },
    gcTime: 0,
  });
  return (
    <Loaded query={query}>
      {(bitmap) => (bitmap ? <canvas role="img" aria-label={nameOf(version)} ref={(canvas) => draw(canvas, bitmap)} /> : NO_PREVIEW)}
    </Loaded>
  );
}

function draw(canvas: HTMLCanvasElement | null, bitmap: ImageBitmap): void {
  if (canvas === null) return;
  const scale = Math.min(1, PIXELS_MAX / Math.max(bitmap.width, bitmap.height));
  canvas.width = Math.ceil(bitmap.width * scale);
  canvas.height = Math.ceil(bitmap.height * scale);
  canvas.getContext("2d")?.drawImage(bitmap, 0, 0, canvas.width, canvas.height);
}
