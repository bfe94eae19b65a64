/** The beginning of a text file. Markup stays text. */

import { Spinner } from "../controls.js";
import { errorText, sizeText } from "../text.js";
import { type Content, NoPreview, useBytes } from "./content.js";

/** A browser lays out this much without a noticeable pause. */
const BYTES_MAX = 256 << 10;

export function TextPreview(content: Content) {
  const { value: bytes, error } = useBytes(content, BYTES_MAX);
  if (error) return <NoPreview file={content.file}>{errorText(error)}</NoPreview>;
  if (bytes === undefined) return <Spinner />;
  return (
    <div className="pages">
      <pre>{new TextDecoder().decode(bytes)}</pre>
      {content.file.size > BYTES_MAX && <p>Only the first {sizeText(BYTES_MAX)} are shown.</p>}
    </div>
  );
}
