/** Repeats the steps of puts and gets while the link is down: the user may be in a tunnel. */

import type { Client } from "./client.js";
import { StoreError } from "./errors.js";
import { isOutage } from "./failure.js";
import { atLeast, type Limits, limitsOf, now, rest } from "./limits.js";

/** How long a step is repeated after its first failure. */
const OUTAGE_MS_MAX = 300_000;
/** The pause between tries. The core backs off within each. */
const PAUSE_MS = 1_000;
/** A try of a chunk gets at least this long, whatever the timeout: 1 MiB at 70 kbit/s. */
const CHUNK_MS_MIN = 120_000;
/**
 * A try that ends this much later than planned was not failing all that time: it was moving, paused, or its page was
 * frozen. Timers of a hidden page are up to a minute late.
 */
const ASLEEP_MS = 90_000;

type Step<T> = (limits: Limits) => Promise<T>;

/** Repeats a step of a chunked transfer after any transient error. A caller's timeout applies to each try. */
export function patiently<T>(limits: Limits, step: Step<T>): Promise<T> {
  const isTransient = (error: unknown): boolean => error instanceof StoreError && error.retryable && error.code !== "disk-full";
  return repeat(() => atLeast(limitsOf(limits.timeoutMs, limits), CHUNK_MS_MIN), isTransient, step);
}

/** Repeats a step while no node answers, unless the caller gave a timeout. */
export function throughOutage<T>(client: Client, limits: Limits, step: Step<T>): Promise<T> {
  let failures = 0;
  const isTransient = (error: unknown): boolean => {
    failures += 1;
    // Endpoints that have never answered are probably wrong: they get one more try.
    return isOutage(error) && (failures === 1 || client.discovery.isReady);
  };
  return limits.timeoutMs === undefined ? repeat(() => limits, isTransient, step) : step(limits);
}

async function repeat<T>(nextLimits: () => Limits, isTransient: (error: unknown) => boolean, step: Step<T>): Promise<T> {
  for (let until: number | undefined; ;) {
    const limits = nextLimits();
    const plannedEnd = limits.timeoutMs === undefined ? now() + Math.max(limits.stallMs, CHUNK_MS_MIN) : limits.deadline;
    try {
      return await step(limits);
    } catch (error) {
      limits.signal?.throwIfAborted();
      const failedAt = now();
      if (until === undefined || failedAt > plannedEnd + ASLEEP_MS) {
        until = failedAt + OUTAGE_MS_MAX;
      }
      if (!isTransient(error) || failedAt + PAUSE_MS > until) {
        throw error;
      }
      await rest(PAUSE_MS, limits);
      await limits.gate?.ready();
      if (now() > failedAt + PAUSE_MS + ASLEEP_MS) {
        until = undefined;
      }
    }
  }
}
