/** An earlier version of a picture, on a canvas. A blob: URL would let "Open in new tab" run an SVG's scripts in the app's origin. */

import { useEffect, useRef, useState } from "react";

import { Spinner } from "../controls.js";
import { nameOf } from "../paths.js";
import { errorText } from "../text.js";
import { type Content, NoPreview, useBytes } from "./content.js";

/** Twice the dialog's width, for dense screens. */
const SIDE_PIXELS_MAX = 1_200;

export function OldPicture(content: Content) {
  const { value: bytes, error } = useBytes(content);
  const [hasFailed, setFailed] = useState(false);
  const canvas = useRef<HTMLCanvasElement>(null);

  useEffect(() => {
    if (bytes && canvas.current) draw(bytes, canvas.current).catch(() => setFailed(true));
  }, [bytes]);

  if (error) return <NoPreview file={content.file}>{errorText(error)}</NoPreview>;
  if (hasFailed) return <NoPreview file={content.file}>This browser cannot show this version. Download it instead.</NoPreview>;
  if (bytes === undefined) return <Spinner />;
  return <canvas ref={canvas} className="old-picture" role="img" aria-label={nameOf(content.file.key)} />;
}

async function draw(bytes: ArrayBuffer, canvas: HTMLCanvasElement): Promise<void> {
  const bitmap = await createImageBitmap(new Blob([bytes]));
  const scale = Math.min(1, SIDE_PIXELS_MAX / Math.max(bitmap.width, bitmap.height));
  canvas.width = Math.ceil(bitmap.width * scale);
  canvas.height = Math.ceil(bitmap.height * scale);
  canvas.getContext("2d")?.drawImage(bitmap, 0, 0, canvas.width, canvas.height);
  bitmap.close();
}
