/**
 * Private pictures, resized by the node. All of them share one signer, whose URLs are the same after a reload and
 * name the file's version, so the browser's cache answers without a request.
 */

import type { ObjectInfo } from "holdfast";
import { previewOf } from "holdfast/preview";
import { type UsePictureOptions, usePicture } from "holdfast/react";
import { ImageOff } from "lucide-react";
import { type ComponentProps, memo, useEffect, useMemo, useState } from "react";

import { extensionOf, KindIcon, kindOf } from "./kinds.js";
import type { Library } from "./library.js";
import { nameOf } from "./paths.js";

interface Props {
  readonly library: Library;
  readonly file: ObjectInfo;
}

export const Thumbnail = memo(function Thumbnail(props: Props) {
  if (kindOf(props.file) !== "picture") {
    return <span className="picture file-icon" data-extension={extensionOf(props.file.key)} aria-hidden><KindIcon file={props.file} /></span>;
  }
  return <Picture {...props} options={{ width: 400, height: 400, widths: [200, 400, 600] }} alt="" sizes="(max-width: 50rem) 50vw, 200px" loading="lazy" />;
});

export function LargePicture(props: Props) {
  const options = { width: 1200, widths: [800, 1200, 1600, 2048] };
  return <Picture {...props} options={options} alt={nameOf(props.file.key)} sizes="100vw" />;
}

function Picture({ library: { store, root }, file, options, alt, ...rest }: Props & { options: UsePictureOptions } & ComponentProps<"img">) {
  const { src, srcSet, error } = usePicture(store, file, { prefix: root, ...options });
  // It comes with the listing, so it shows before any picture is requested.
  const { placeholder } = useMemo(() => previewOf(file), [file]);
  const [state, setState] = useState<"loading" | "loaded" | "failed">("loading");
  // An <img> does not retry, so one that failed offline is created again.
  useEffect(() => (state === "failed" ? store.connection.subscribe(() => setState("loading")) : undefined), [store, state]);
  return (
    <span className="picture" style={placeholder && state !== "loaded" ? { backgroundImage: `url(${placeholder})` } : {}}>
      {state === "failed" || (error && !src)
        ? <ImageOff size={40} strokeWidth={1.25} role="img" aria-hidden={false} aria-label="No preview" />
        : src && <img {...rest} alt={alt} srcSet={srcSet} src={src} draggable={false} onLoad={() => setState("loaded")} onError={() => setState("failed")} />}
    </span>
  );
}
