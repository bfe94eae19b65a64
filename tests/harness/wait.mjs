// Bounded waiting. The bounds only end a test that hangs; they are far above any expected duration.

import { setTimeout as sleep } from "node:timers/promises";

const POLL_MS = 100;

/** Polls until `condition` is truthy. */
export async function until(description, condition, timeoutMs = 120_000) {
  const deadline = performance.now() + timeoutMs;
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error(`timed out waiting until ${description}`);
    await sleep(POLL_MS);
  }
}

/** Settles like `promise`, or rejects after `timeoutMs`. */
export function within(timeoutMs, description, promise) {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`${description} did not end within ${timeoutMs} ms`)), timeoutMs);
    promise.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

/** Waits until `url` answers with success; fails with the log of `program` if it exits first. */
export function untilServing(program, url) {
  return until(`${program.name} serves ${url}`, async () => {
    if (program.status !== undefined) throw new Error(`${program.name} exited (${program.status}): ${program.stderr}`);
    const response = await fetch(url, { signal: AbortSignal.timeout(5_000) }).catch(() => undefined);
    await response?.arrayBuffer();
    return response?.ok;
  });
}
