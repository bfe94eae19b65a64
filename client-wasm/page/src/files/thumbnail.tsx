import type { Signer } from "holdfast";
import { useEffect, useState } from "react";
import { type Entry, isResizable } from "./entry.js";
import { EntryIcon } from "./entry-icon.js";

/** A tile that is scrolled past within this time requests no picture. */
const DWELL_MS = 100;
/** For one and two device pixels per CSS pixel. */
const WIDTHS = [200, 400];
const SQUARE = { width: 200, height: 200, format: "auto" } as const;

interface Props {
  entry: Entry;
  signer: Signer | undefined;
  isScrolling: boolean;
}

/** The entry's icon, which a resized picture covers once it has loaded. */
export function Thumbnail({ entry, signer, isScrolling }: Props) {
  const isPicture = signer !== undefined && typeof entry !== "string" && isResizable(entry);
  const srcSet = isPicture ? signer.srcset(entry, WIDTHS, SQUARE) : undefined;
  return (
    <span className="thumbnail">
      <EntryIcon entry={entry} />
      {srcSet && <Picture key={srcSet} srcSet={srcSet} isScrolling={isScrolling} />}
    </span>
  );
}

function Picture({ srcSet, isScrolling }: { srcSet: string; isScrolling: boolean }) {
  const [state, setState] = useState<"waiting" | "loading" | "loaded" | "failed">(isScrolling ? "waiting" : "loading");
  useEffect(() => {
    if (state !== "waiting") return;
    const timer = setTimeout(() => setState("loading"), DWELL_MS);
    return () => clearTimeout(timer);
  }, [state]);
  if (state === "waiting" || state === "failed") return null;
  return (
    <img
      ref={cancelOnRemoval}
      className={state}
      srcSet={srcSet}
      sizes={`${SQUARE.width}px`}
      alt=""
      draggable={false}
      onLoad={() => setState("loaded")}
      onError={() => setState("failed")}
    />
  );
}

/** Browsers go on loading an image that has left the page, ahead of those in view. */
function cancelOnRemoval(image: HTMLImageElement) {
  return () => image.removeAttribute("srcset");
}
