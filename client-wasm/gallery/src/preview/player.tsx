/** Plays a video or a sound from a signed URL. */

import { keepPlaying } from "holdfast";
import { useEffect, useRef, useState } from "react";

import { kindOf } from "../kinds.js";
import { nameOf } from "../paths.js";
import { type Content, NoPreview } from "./content.js";

export function Player({ library: { store }, file }: Content) {
  const media = useRef<HTMLVideoElement & HTMLAudioElement>(null);
  const [hasFailed, setFailed] = useState(false);
  const Media = kindOf(file) === "video" ? "video" : "audio";

  useEffect(() => (media.current && !hasFailed ? keepPlaying(media.current, () => store.signedUrl(file.key)) : undefined), [store, file.key, hasFailed]);

  // `keepPlaying` recovers from the errors of a file that has begun to play.
  const hasLoaded = useRef(false);
  const onLoaded = () => {
    hasLoaded.current = true;
  };

  if (hasFailed) return <NoPreview file={file}>This browser cannot play this file. Download it instead.</NoPreview>;
  return <Media ref={media} aria-label={nameOf(file.key)} controls playsInline onLoadedMetadata={onLoaded} onError={() => setFailed(!hasLoaded.current)} />;
}
