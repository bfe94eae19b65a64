/** Delivers the progress of a put or get to the application. */

import type { Progress } from "./types.js";

/** Wraps a listener so that `loaded` never decreases on a retry, and an exception in the listener cannot fail the call. */
export function monotonic(listener: (progress: Progress) => void): (progress: Progress) => void {
  let highest = 0;
  return ({ loaded, total }) => {
    highest = Math.max(highest, loaded);
    const progress = { loaded: highest, total };
    queueMicrotask(() => listener(progress));
  };
}
