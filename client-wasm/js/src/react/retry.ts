/** When a hook repeats a failed call. The store has already retried it for up to its timeout. */

import type { StoreError } from "../errors.js";

const [PAUSE_MS_MIN, PAUSE_MS_MAX] = [1000, 30_000];

/** Calls `retry` after a pause that grows with `failures`, unless the error is final or `signal` is aborted first. */
export function retryLater(error: StoreError, failures: number, signal: AbortSignal, retry: () => void): void {
  if (!error.retryable || signal.aborted) {
    return;
  }
  const cancel = (): void => clearTimeout(timer);
  const timer = setTimeout(() => {
    signal.removeEventListener("abort", cancel);
    retry();
  }, Math.min(PAUSE_MS_MIN * 2 ** failures, PAUSE_MS_MAX));
  signal.addEventListener("abort", cancel, { once: true });
}
