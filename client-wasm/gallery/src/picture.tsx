/**
 * Private pictures, resized by the node. All of them share one signer, whose URLs are the same after a reload and
 * name the photo's version, so the browser's cache answers without a request.
 */

import type { ObjectInfo } from "holdfast";
import { usePicture } from "holdfast/react";
import { ImageOff } from "lucide-react";
import { type ComponentProps, memo, useEffect, useState } from "react";

import type { Library } from "./library.js";
import { nameOf } from "./text.js";

interface Props {
  readonly library: Library;
  readonly photo: ObjectInfo;
}

export const Thumbnail = memo(function Thumbnail({ library, photo }: Props) {
  const picture = usePicture(library.store, photo, { prefix: library.folder, width: 400, height: 400, widths: [200, 400, 600] });
  return <Picture library={library} {...picture} alt="" sizes="(max-width: 40rem) 33vw, 200px" loading="lazy" />;
});

export function LargePicture({ library, photo }: Props) {
  const picture = usePicture(library.store, photo, { prefix: library.folder, width: 1200, widths: [800, 1200, 1600, 2048] });
  return <Picture library={library} {...picture} alt={nameOf(photo.key)} sizes="(max-width: 50rem) 100vw, calc(100vw - 22rem)" />;
}

function Picture({ library, error, alt, src, srcSet, ...rest }: { library: Library; error: unknown } & ComponentProps<"img">) {
  const [hasFailed, setFailed] = useState(false);
  // An <img> does not retry, so one that failed offline is created again.
  useEffect(() => (hasFailed ? library.store.connection.subscribe(() => setFailed(false)) : undefined), [library, hasFailed]);
  if (hasFailed || (error && src === undefined)) {
    return <ImageOff className="no-preview" role="img" aria-hidden={false} aria-label="No preview" />;
  }
  return src && <img {...rest} alt={alt} srcSet={srcSet} src={src} draggable={false} onError={() => setFailed(true)} />;
}
