import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";

import { NetworkError, NotFoundError } from "./errors.js";
import { limitsOf } from "./limits.js";
import { patiently } from "./patience.js";

const MINUTE = 60_000;
const down = new NetworkError({ code: "network", message: "the line is down" });
const { signal } = new AbortController();

let clock = 0;
let began: number[] = [];

beforeEach((context) => {
  assert.ok("mock" in context);
  [clock, began] = [0, []];
  context.mock.method(performance, "now", () => clock);
  context.mock.method(globalThis, "setTimeout", (action: () => void, ms: number) => {
    clock += ms;
    queueMicrotask(action);
  });
});

/** Tries that take so long each, and fail; those after the last one succeed. */
const failing = (...took: number[]) => async (): Promise<string> => {
  const ms = took[began.length];
  began.push(clock);
  clock += ms ?? 0;
  if (ms !== undefined) {
    throw down;
  }
  return "done";
};

test("a line that stays down is given up five minutes after the first failure", async () => {
  await assert.rejects(patiently(limitsOf(0, { signal }), failing(...Array<number>(100).fill(2 * MINUTE))), down);
  assert.ok(clock >= 6 * MINUTE && clock <= 9 * MINUTE, `after ${clock} ms`);
});

test("a page that was frozen tries again, whenever that was", async () => {
  assert.equal(await patiently(limitsOf(0, { signal }), failing(60 * MINUTE)), "done", "within the first try");
  began = [];
  const late = failing(2 * MINUTE, 2 * MINUTE, 60 * MINUTE, MINUTE, MINUTE, MINUTE);
  assert.equal(await patiently(limitsOf(0, { signal }), late), "done", "within a later one");
});

test("while it is paused nothing is tried, and patience begins anew", async () => {
  const ready = async (): Promise<void> => {
    clock += began.length === 2 ? 60 * MINUTE : 0;
  };
  const steps = failing(2 * MINUTE, 2 * MINUTE, 2 * MINUTE, MINUTE, MINUTE);
  assert.equal(await patiently(limitsOf(0, { signal, gate: { isPaused: false, ready } }), steps), "done");
  assert.ok((began[2] ?? 0) > 64 * MINUTE);
});

test("what time does not mend is not tried again", async () => {
  let tries = 0;
  const gone = new NotFoundError({ code: "not-found", message: "it was replaced" });
  await assert.rejects(patiently(limitsOf(0, { signal }), async () => {
    tries += 1;
    throw gone;
  }), gone);
  assert.equal(tries, 1);
});
