/** How long a call may take. A caller's timeout is a deadline; without one, only a stall ends the call. */

import { onAbort, onAnyAbort, type Signals, unless } from "./abort.js";
import type { Caller } from "./caller.js";
import type { CallOptions } from "./types.js";

/** A call without a timeout fails when nothing of it has moved for this long. */
export const STALL_MS = 30_000;
/** One day: timers cannot express "never". */
const TIMEOUT_MAX_MS = 86_400_000;

/** Holds back the requests of a paused put. */
export interface Gate {
  readonly isPaused: boolean;
  /** Resolves once it is not paused. */
  ready(): Promise<void>;
}

/** The time limit of a call, and what aborts or pauses it. */
export interface Limits {
  /** The caller's timeout, if there is one. */
  readonly timeoutMs: number | undefined;
  /** By the clock of {@link now}; Infinity without a timeout. */
  readonly deadline: number;
  /** 0 with a timeout. */
  readonly stallMs: number;
  readonly signal: AbortSignal | undefined;
  readonly gate: Gate | undefined;
  /** Undefined: its requests are anonymous, and outlive the store. */
  readonly caller: Caller | undefined;
}

/** The option by which a call that is a step of another inherits its caller. */
export const CALLER = Symbol("caller");

/** Options as they are passed within the package. */
export interface StepOptions extends CallOptions {
  readonly [CALLER]?: Caller | undefined;
}

/** Milliseconds of a monotonic clock. */
export function now(): number {
  return Math.floor(performance.now());
}

/** The limits of a call, or of a step with a timeout of its own, that starts now. */
export function limitsOf(timeoutMs: number | undefined, { signal, gate, caller }: Partial<Limits> = {}): Limits {
  return timeoutMs === undefined
    ? { timeoutMs, deadline: Infinity, stallMs: STALL_MS, signal, gate, caller }
    : { timeoutMs, deadline: now() + Math.min(timeoutMs, TIMEOUT_MAX_MS), stallMs: 0, signal, gate, caller };
}

/** The limits of the next page of a call whose timeout applies to each page. */
export function renewed(limits: Limits): Limits {
  return limitsOf(limits.timeoutMs, limits);
}

/** The same limits, extended for a step that may need `ms` from now. */
export function atLeast(limits: Limits, ms: number): Limits {
  return limits.timeoutMs === undefined
    ? { ...limits, stallMs: Math.max(limits.stallMs, ms) }
    : { ...limits, deadline: Math.max(limits.deadline, now() + ms) };
}

/** When to give up a wait that starts now and cannot show progress. */
export function waitDeadline(limits: Limits): number {
  return limits.timeoutMs === undefined ? now() + limits.stallMs : limits.deadline;
}

/** What ends a call early: its own signal, and the closing of its store. */
export function signalsOf({ signal, caller }: Limits): Signals {
  return [signal, caller?.closed];
}

/** Throws if the call was aborted, or its store closed. */
export function throwIfEnded({ signal, caller }: Limits): void {
  signal?.throwIfAborted();
  caller?.closed?.throwIfAborted();
}

/** Waits for `work`. Rejects with `late()` at the deadline, and with a signal's reason on abort. */
export function within<T>(deadline: number, signals: Signals, work: Promise<T>, late: () => Error): Promise<T> {
  return new Promise((resolve, reject) => {
    let unlisten = (): void => undefined;
    const end = (): void => {
      clearTimeout(timer);
      unlisten();
    };
    const fail = (reason: unknown): void => {
      end();
      reject(reason);
    };
    const timer = deadline === Infinity ? undefined : setTimeout(() => fail(late()), Math.max(0, deadline - now()));
    unlisten = onAnyAbort(signals, fail);
    void work.then(resolve, reject).then(end);
  });
}

/** The options for one step of a call with these limits. */
export function remaining({ deadline, signal, caller }: Limits): StepOptions {
  return { [CALLER]: caller, ...(signal && { signal }), ...(deadline < Infinity && { timeout: Math.max(0, deadline - now()) }) };
}

/** Exponential backoff with jitter: between half and all of the nominal pause. */
export function backoffMs(earlierFailures: number, firstMs: number, maxMs: number): number {
  return (Math.min(firstMs * 2 ** earlierFailures, maxMs) * (1 + Math.random())) / 2;
}

/** The pause before a retry. Closing the store cuts it short, so that the retry fails and says what may have happened. */
export function rest(ms: number, { signal, caller }: Limits): Promise<void> {
  let timer: ReturnType<typeof setTimeout>;
  let unlisten: () => void;
  return unless(signal, new Promise<void>((resolve) => {
    timer = setTimeout(resolve, ms);
    unlisten = onAbort(caller?.closed, resolve);
  })).finally(() => {
    clearTimeout(timer);
    unlisten();
  });
}

/** Rejects with the signal's reason on abort, and then leaves no timer behind. */
export function sleep(ms: number, signal: AbortSignal | undefined): Promise<void> {
  let timer: ReturnType<typeof setTimeout>;
  return unless(signal, new Promise<void>((resolve) => {
    timer = setTimeout(resolve, ms);
  })).finally(() => clearTimeout(timer));
}
