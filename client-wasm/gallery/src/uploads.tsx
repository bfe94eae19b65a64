/** Uploads that are running or have failed. A finished one shows up in the grid instead. */

import type { Store } from "holdfast";
import { useUploads } from "holdfast/react";
import { Pause, Play, RotateCw, X } from "lucide-react";

import { IconButton, Problem } from "./controls.js";
import { nameOf, sizeText } from "./text.js";

export function Uploads({ store }: { store: Store }) {
  const { uploads, clear } = useUploads(store);
  const shown = uploads.filter(({ state }) => state !== "done" && state !== "cancelled");
  if (shown.length === 0) return null;
  const failures = shown.filter(({ state }) => state === "error").length;
  return (
    <section className="uploads" aria-label="Uploads">
      <div className="row">
        <h2>{shown.length > failures ? `Uploading ${shown.length - failures}` : "Not uploaded"}</h2>
        {failures > 0 && <button type="button" onClick={clear}>Dismiss errors</button>}
      </div>
      <ul>
        {shown.map(({ id, key, state, loaded, total, error, pause, resume, cancel, retry }) => (
          <li key={id} className="row">
            <div className="grow">
              <div className="name">{nameOf(key)}</div>
              {state === "error" ? <Problem error={error} /> : (
                <label>
                  <progress value={loaded} max={total || 1} />
                  <small>{state === "paused" ? "Paused at " : ""}{sizeText(loaded)} of {sizeText(total)}</small>
                </label>
              )}
            </div>
            {state === "uploading" && <IconButton icon={Pause} label="Pause" onClick={pause} />}
            {state === "paused" && <IconButton icon={Play} label="Resume" onClick={resume} />}
            {state === "error" ? <IconButton icon={RotateCw} label="Retry" onClick={retry} /> : <IconButton icon={X} label="Cancel" onClick={cancel} />}
          </li>
        ))}
      </ul>
    </section>
  );
}
