/** A receiver's answer. Its body is untrusted, and only ever shown as text. */

import type { HookAnswer } from "holdfast/admin";
import { formatNumber, formatTime } from "../ui/format.js";
import { Badge } from "../ui/states.js";

/** Longer bodies, such as a proxy's error page, are folded. */
const SUMMARY_CHARS_MAX = 80;

export function Answer({ answer: { ok, status, text, time, durationMs } }: { answer: HookAnswer }) {
  return (
    <div className="hook-answer">
      <div className="row wrap">
        <Badge tone={ok ? "good" : "bad"}>{status === 0 ? "No response" : `HTTP ${status}`}</Badge>
        <small>
          {formatTime(time)} · {formatNumber(durationMs)} ms
        </small>
      </div>
      {text.length > SUMMARY_CHARS_MAX ? (
        <details className="mono">
          <summary>{text.slice(0, SUMMARY_CHARS_MAX)}…</summary>
          <p>{text}</p>
        </details>
      ) : (
        text && <p className="mono">{text}</p>
      )}
    </div>
  );
}
