/**
 * For tests only: importing this file replaces the clocks, the timers and `Math.random`. Time stands still while code runs, and
 * then jumps to the next timer, so a wait is free and the machine's speed changes no result. It does not wait for real I/O.
 */

import { AsyncResource } from "node:async_hooks";
import { beforeEach } from "node:test";

/** Turns of the event loop before each jump, for code that yields with `setImmediate`. */
const IDLE_TURNS = 4;
/** Ends a test that polls for ever. */
const TEST_MS_MAX = 3_600_000;
const EPOCH_MS = Date.UTC(2027, 0);

interface Timer {
  atMs: number;
  isReferenced: boolean;
  readonly everyMs: number | undefined;
  readonly action: () => void;
}

const timers = new Set<Timer>();
let [nowMs, deadlineMs, seed] = [0, TEST_MS_MAX, 1];
let isRunning = false;

beforeEach(() => {
  timers.clear();
  [deadlineMs, seed] = [nowMs + TEST_MS_MAX, 1];
});

Object.assign(globalThis, {
  setTimeout: (action: () => void, ms = 0) => schedule(action, ms, false),
  setInterval: (action: () => void, ms = 0) => schedule(action, ms, true),
  clearTimeout: (timer: Timer) => timers.delete(timer),
  clearInterval: (timer: Timer) => timers.delete(timer),
});
performance.now = () => nowMs;
Date.now = () => EPOCH_MS + nowMs;
AbortSignal.timeout = (ms) => {
  const controller = new AbortController();
  schedule(() => controller.abort(new DOMException("timed out", "TimeoutError")), ms, false).unref();
  return controller.signal;
};
// The MINSTD generator.
Math.random = () => {
  seed = (seed * 48_271) % (2 ** 31 - 1);
  return seed / (2 ** 31 - 1);
};

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** The number of timers that would keep Node.js running. */
export function pendingTimers(): number {
  return [...timers].filter(({ isReferenced }) => isReferenced).length;
}

function schedule(action: () => void, ms: number, repeats: boolean) {
  // As in Node.js, a delay that is out of range becomes 1 ms.
  const delayMs = ms >= 1 && ms < 2 ** 31 ? Math.ceil(ms) : 1;
  const timer: Timer = { atMs: nowMs + delayMs, isReferenced: true, everyMs: repeats ? delayMs : undefined, action: AsyncResource.bind(action) };
  timers.add(timer);
  if (!isRunning) {
    isRunning = true;
    setImmediate(advance, IDLE_TURNS);
  }
  return Object.assign(timer, { unref: () => Object.assign(timer, { isReferenced: false }) });
}

function advance(turnsLeft: number): void {
  isRunning = pendingTimers() > 0;
  if (!isRunning) {
    return;
  }
  setImmediate(advance, turnsLeft > 0 ? turnsLeft - 1 : IDLE_TURNS);
  if (turnsLeft > 0) {
    return;
  }
  const next = [...timers].reduce((first, timer) => (timer.atMs < first.atMs ? timer : first));
  if (next.atMs > deadlineMs) {
    timers.clear();
    throw new Error("the test still waits after an hour of virtual time");
  }
  nowMs = next.atMs;
  if (next.everyMs === undefined) {
    timers.delete(next);
  } else {
    next.atMs += next.everyMs;
  }
  next.action();
}
