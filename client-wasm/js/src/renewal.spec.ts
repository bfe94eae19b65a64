import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";

import { errorOf } from "./errors.js";
import { Renewal } from "./renewal.js";

const HOUR_MS = 3_600_000;

/** A renewal that is due in an hour, with clocks and timers that the test moves. */
function start(context: TestContext) {
  const state = { wallMs: 0, requests: 0, calls: 0, failure: undefined as Error | undefined };
  const timers = new Set<{ action: () => void; atMs: number }>();
  let awakeMs = 0;
  context.mock.method(Date, "now", () => state.wallMs);
  performance.now = () => awakeMs;
  context.after(() => Reflect.deleteProperty(performance, "now"));
  context.mock.method(globalThis, "setTimeout", (action: () => void, ms: number) => [...timers.add({ action, atMs: awakeMs + ms })].at(-1));
  context.mock.method(globalThis, "clearTimeout", (timer: never) => timers.delete(timer));
  const closing = new AbortController();
  const renewal = new Renewal(HOUR_MS, closing.signal, async () => {
    state.requests += 1;
    return state.failure ? Promise.reject(state.failure) : { changed: true, dueInMs: HOUR_MS };
  });
  const pass = async (seconds: number): Promise<void> => {
    for (let step = 0; step < seconds; step += 1) {
      [awakeMs, state.wallMs] = [awakeMs + 1_000, state.wallMs + 1_000];
      for (const timer of [...timers].filter(({ atMs }) => atMs <= awakeMs)) {
        timers.delete(timer);
        timer.action();
      }
      await new Promise(setImmediate);
    }
  };
  return { state, timers, closing, renewal, pass, subscribe: () => renewal.subscribe(() => state.calls++) };
}

test("it renews when due, and only while it has a subscriber", async (context) => {
  const { state, timers, pass, subscribe } = start(context);
  const unsubscribe = subscribe();
  await pass(3_599);
  assert.equal(state.requests, 0);
  await pass(1);
  assert.deepEqual([state.requests, state.calls], [1, 1]);
  unsubscribe();
  await pass(4_000);
  assert.deepEqual([state.requests, timers.size], [1, 0]);
  subscribe();
  assert.equal(state.requests, 2);
});

test("it renews after a sleep, and retries with growing pauses", async (context) => {
  const { state, renewal, pass, subscribe } = start(context);
  subscribe();
  state.failure = errorOf({ code: "network", message: "down" });
  state.wallMs += 8 * HOUR_MS;
  await pass(10);
  assert.deepEqual([state.requests, renewal.error?.code], [1, "network"]);
  await pass(300);
  assert(state.requests > 10 && state.requests < 30 && state.calls === 0, `${state.requests} requests`);
  state.failure = undefined;
  await pass(31);
  assert.deepEqual([state.calls, renewal.error], [1, undefined]);
});

test("another user's sign-in ends it, and its subscribers are told", async (context) => {
  const { state, timers, pass, subscribe } = start(context);
  subscribe();
  state.failure = errorOf({ code: "user-changed", message: "another user" });
  await pass(3_700);
  assert.deepEqual([state.requests, state.calls, timers.size], [1, 1, 0]);
});

test("closing the store leaves no timer", (context) => {
  const { timers, closing, subscribe } = start(context);
  subscribe();
  assert.equal(timers.size, 1);
  closing.abort();
  assert.equal(timers.size, 0);
});
