/**
 * The large view of a file's content. Users' bytes never become a document of the app's origin: they are shown as an
 * image or a player from the node's origin, as pixels on a canvas, or as text.
 */

import { lazy, Suspense } from "react";

import { Spinner } from "../controls.js";
import { kindOf } from "../kinds.js";
import { LargePicture } from "../picture.js";
import { type Content, NoPreview } from "./content.js";
import { OldPicture } from "./old-picture.js";
import { Player } from "./player.js";
import { TextPreview } from "./text-preview.js";

const PdfPreview = lazy(() => import("./pdf-preview.js").catch(() => ({ default: PdfUnavailable })));

export function Preview(content: Content) {
  const { library, file, versionId } = content;
  const kind = kindOf(file);
  // No URL reaches an earlier version.
  const hasUrl = versionId === undefined;
  if (kind === "picture") return hasUrl ? <LargePicture library={library} file={file} /> : <OldPicture {...content} />;
  if (kind === "pdf") return <Suspense fallback={<Spinner />}><PdfPreview {...content} /></Suspense>;
  if (kind === "text") return <TextPreview {...content} />;
  if (hasUrl && (kind === "video" || kind === "audio")) return <Player library={library} file={file} />;
  return <NoPreview file={file}>There is no preview of this file.</NoPreview>;
}

function PdfUnavailable({ file }: Content) {
  return <NoPreview file={file}>The PDF viewer did not load. Check the connection, and reload the page.</NoPreview>;
}
