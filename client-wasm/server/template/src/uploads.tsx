/** The uploads that are under way or have failed. A finished one appears in the live list instead. */

import type { Store } from "holdfast";
import { useUploads } from "holdfast/react";

import { nameOf } from "./library";
import { uploadErrorText } from "./text";

export function Uploads({ store }: { store: Store }) {
  const { uploads, clear } = useUploads(store);
  const shown = uploads.filter(({ state }) => state !== "done" && state !== "cancelled");
  if (shown.length === 0) return null;

  return (
    <section className="uploads" aria-label="Uploads">
      {shown.map(({ id, key, loaded, total, error, cancel, retry }) => (
        <div key={id}>
          <span>{nameOf(key)}</span>
          {error && <span role="alert" title={error.message}>{uploadErrorText(error)}</span>}
          {!error && <progress aria-label={nameOf(key)} value={loaded} max={total} />}
          <button type="button" onClick={error ? retry : cancel}>{error ? "Retry" : "Cancel"}</button>
        </div>
      ))}
      {shown.some(({ error }) => error) && <button type="button" onClick={clear}>Dismiss errors</button>}
    </section>
  );
}
