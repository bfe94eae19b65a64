/** One photo's thumbnail, which opens a large view, and its delete button. The store resizes the pictures. */

import type { ObjectInfo } from "holdfast";
import { usePicture } from "holdfast/react";
import { memo, useState } from "react";

import { type Library, nameOf } from "./library";
import { errorText, sizeText } from "./text";

export const Photo = memo(function Photo({ library, object }: { library: Library; object: ObjectInfo }) {
  const { store, folder } = library;
  // With a common prefix, one request signs the URLs of all photos.
  const thumbnail = usePicture(store, object, { prefix: folder, width: 240, height: 240, widths: [240, 480] });
  const large = usePicture(store, object, { prefix: folder, width: 1600 });
  const [failedSrc, setFailedSrc] = useState<string>();
  const [error, setError] = useState<string>();
  const name = nameOf(object.key);
  const hasFailed = thumbnail.error !== undefined || (failedSrc !== undefined && failedSrc === thumbnail.src);

  function remove() {
    if (!confirm(`Delete ${name}?`)) return;
    store.delete(object.key).catch((failure) => setError(errorText(failure)));
  }

  return (
    <li>
      <a href={large.src} target="_blank" rel="noreferrer">
        {hasFailed ? "No preview" : (
          <img
            loading="lazy"
            sizes="240px"
            srcSet={thumbnail.srcSet}
            src={thumbnail.src}
            alt={name}
            onError={() => setFailedSrc(thumbnail.src)}
          />
        )}
      </a>
      <div className="caption">
        <span title={name}>{name}</span>
        <small>{sizeText(object.size)}</small>
        <button type="button" aria-label={`Delete ${name}`} onClick={remove}>Delete</button>
      </div>
      {error && <p role="alert">{error}</p>}
    </li>
  );
});
