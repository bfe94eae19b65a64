import { ChevronDown, ChevronUp, Pause, Play, X } from "lucide-react";
import { useState, useSyncExternalStore } from "react";
import { useSession } from "../session/session.js";
import { Button, IconButton } from "../ui/controls.js";
import { messageOf } from "../ui/errors.js";
import { formatBytes, formatNumber, plural } from "../ui/format.js";
import { useUnloadWarning } from "../ui/use-unload-warning.js";
import type { Transfer } from "./upload-queue.js";

const ROWS_MAX = 50;

export function UploadPanel() {
  const { uploads } = useSession();
  const all = useSyncExternalStore(uploads.subscribe, uploads.getSnapshot);
  const [isExpanded, setExpanded] = useState(true);
  const having = (...states: Transfer["state"][]) => all.filter(({ state }) => states.includes(state));
  const [conflicts, failed] = [having("exists"), having("failed")];
  const pending = having("running", "queued", "paused");
  const rows = [...failed, ...conflicts, ...pending];
  const isPaused = pending.every(({ state }) => state === "paused");
  useUnloadWarning(pending.length > 0);
  if (all.length === 0) return null;
  const loaded = all.reduce((sum, transfer) => sum + transfer.loaded, 0);
  const total = all.reduce((sum, { file }) => sum + file.size, 0);
  return (
    <section className="uploads" aria-label="Uploads">
      <div className="row wrap">
        <div className="summary">
          <strong role="status">
            {formatNumber(all.length - rows.length)} of {plural(all.length, "file")} uploaded
          </strong>
          <small>
            {formatBytes(loaded)} of {formatBytes(total)}
          </small>
        </div>
        <div className="row wrap">
          {conflicts.length > 1 && (
            <>
              <Button onClick={() => uploads.proceed(conflicts, "exists")}>Replace all</Button>
              <Button onClick={() => uploads.clear(conflicts)}>Skip existing</Button>
            </>
          )}
          {failed.length > 1 && <Button onClick={() => uploads.proceed(failed, "failed")}>Retry all</Button>}
          {pending.length > 0 && (
            <Button
              icon={isPaused ? Play : Pause}
              onClick={() => (isPaused ? uploads.proceed(all, "paused") : uploads.pause(all))}
            >
              {isPaused ? "Resume all" : "Pause all"}
            </Button>
          )}
          <Button onClick={() => uploads.clear()}>{pending.length > 0 ? "Cancel all" : "Dismiss"}</Button>
          {rows.length > 0 && (
            <IconButton
              icon={isExpanded ? ChevronDown : ChevronUp}
              label="Upload details"
              aria-expanded={isExpanded}
              onClick={() => setExpanded(!isExpanded)}
            />
          )}
        </div>
      </div>
      <progress aria-label="Upload progress" value={total === 0 ? 1 : loaded / total} />
      {isExpanded && (
        <ul>
          {rows.slice(0, ROWS_MAX).map((transfer) => (
            <Row key={transfer.id} transfer={transfer} />
          ))}
          {rows.length > ROWS_MAX && <li className="muted">and {formatNumber(rows.length - ROWS_MAX)} more</li>}
        </ul>
      )}
    </section>
  );
}

function Row({ transfer }: { transfer: Transfer }) {
  const { uploads } = useSession();
  const { key, state, loaded, file, error } = transfer;
  const sent = `${formatBytes(loaded)} of ${formatBytes(file.size)}`;
  const texts = {
    queued: "Queued",
    running: sent,
    done: sent,
    paused: `Paused at ${sent}`,
    exists: "A file with this name already exists.",
    failed: messageOf(error),
  };
  return (
    <li className="row">
      <div className="grow">
        {key}
        <small className={state}>{texts[state]}</small>
      </div>
      {state === "paused" || state === "failed" || state === "exists" ? (
        <Button onClick={() => uploads.proceed([transfer], state)}>
          {{ paused: "Resume", failed: "Retry", exists: "Replace" }[state]}
        </Button>
      ) : (
        <Button onClick={() => uploads.pause([transfer])}>Pause</Button>
      )}
      <IconButton icon={X} label={`Cancel ${key}`} onClick={() => uploads.clear([transfer])} />
    </li>
  );
}
