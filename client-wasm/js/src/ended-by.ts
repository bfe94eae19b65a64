/**
 * Several signals that end one thing, as with `AbortSignal.any`. Safari before 17.4 and Node.js before 20.3 do not have
 * that, and where a signal outlives many calls, something stays of each.
 */

import { onAbort } from "./abort.js";

/** Does `action`; if one of `signals` is aborted before it settles, so is `end`, for the same reason. */
export async function endedBy<T>(
  end: AbortController,
  signals: readonly (AbortSignal | undefined)[],
  action: () => Promise<T>,
): Promise<T> {
  const followed = signals.map((signal) => onAbort(signal, () => end.abort(signal?.reason)));
  try {
    return await action();
  } finally {
    followed.forEach((unlisten) => unlisten());
  }
}
