// The random pauses of `soak slow-node` do not undo what a test does to its node.

import assert from "node:assert/strict";
import { test } from "node:test";

import { slowDown } from "./slow-node.mjs";

test("a slowed program gets no signal while it is frozen, or after its end", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const signals = [];
  const program = { kill: (signal) => signals.push(signal) };
  const signalsOfNextSecond = () => {
    signals.length = 0;
    for (let ms = 0; ms < 1000; ms++) t.mock.timers.tick(1);
    return [...new Set(signals)].sort();
  };
  slowDown(program);
  assert.deepEqual(signalsOfNextSecond(), ["SIGCONT", "SIGSTOP"]);
  program.kill("SIGSTOP");
  assert.deepEqual(signalsOfNextSecond(), []);
  program.kill("SIGCONT");
  assert.deepEqual(signalsOfNextSecond(), ["SIGCONT", "SIGSTOP"]);
  program.status = 0;
  assert.deepEqual(signalsOfNextSecond(), []);
});
