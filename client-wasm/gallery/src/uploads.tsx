/** Uploads that are running or have failed. A finished one shows up in the grid instead. */

import type { Store } from "holdfast";
import { useUploads } from "holdfast/react";
import { Pause, Play, RotateCw, X } from "lucide-react";

import { IconButton, Problem } from "./controls.js";
import { nameOf } from "./paths.js";
import { sizeText } from "./text.js";
import { cancelPreparedUploads } from "./upload-tree.js";

/** A dropped folder can have thousands of files. */
const ROWS_MAX = 50;

export function Uploads({ store }: { store: Store }) {
  const { uploads, clear } = useUploads(store);
  const shown = uploads.filter(({ state }) => state !== "done" && state !== "cancelled");
  if (shown.length === 0) return null;
  const failed = shown.filter(({ state }) => state === "error");
  const running = shown.filter(({ state }) => state !== "error");

  function cancelAll(): void {
    cancelPreparedUploads();
    for (const { cancel } of running) cancel();
  }

  function retryAll(): void {
    for (const { retry } of failed) retry();
  }

  return (
    <section className="uploads" aria-label="Uploads">
      <div className="row">
        <h2>{running.length > 0 ? `Uploading ${running.length}` : `${failed.length} not uploaded`}</h2>
        {running.length > 1 && <button type="button" onClick={cancelAll}>Cancel all</button>}
        {running.length === 0 && failed.length > 1 && <button type="button" onClick={retryAll}>Retry all</button>}
        {failed.length > 0 && <button type="button" onClick={clear}>Dismiss errors</button>}
      </div>
      <ul>
        {[...failed, ...running].slice(0, ROWS_MAX).map(({ id, key, state, loaded, total, error, pause, resume, cancel, retry }) => (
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
        {shown.length > ROWS_MAX && <li><small>and {shown.length - ROWS_MAX} more</small></li>}
      </ul>
    </section>
  );
}
