// Interrupts a procedure by killing its command or a machine, and repeats it once, as its operator would.

import assert from "node:assert/strict";

import { until, within } from "../../harness/wait.mjs";
import { askAtBadMoment } from "./stopping.mjs";

/**
 * Runs `holdfast WORDS`. The step's interruption comes once `isUnderWay` accepts the command's output. With `asksToStop`,
 * `ok-to-stop` is asked in the state that the interruption leaves.
 */
export async function runInterrupted(fleet, { dice, interruption }, { words, isUnderWay, asksToStop = true }) {
  if (interruption !== "nothing") {
    const program = fleet.spawn(fleet.command(words));
    await until(`${words} is under way`, () => isUnderWay(program.stdout) || program.status !== undefined);
    assert.ok(isUnderWay(program.stdout), `${words}\n${program.stdout}${program.stderr}`);
    if (interruption === "command") {
      program.kill("SIGKILL");
      await program.exited;
      if (asksToStop) await askAtBadMoment(fleet, dice.pick(fleet.running), dice);
    } else {
      await crashAndRestart(fleet, dice, { asksToStop });
    }
    const status = await within(180_000, words, program.exited);
    fleet.note(`  the interrupted command ended with ${status} ${program.stderr.trim()}`);
    if (status === 0) return;
  }
  await fleet.holdfast(words);
}

/** For a procedure that the cluster carries out by itself, so that only a machine can be killed. */
export async function crashIfDrawn(fleet, { dice, interruption }) {
  if (interruption !== "nothing") await crashAndRestart(fleet, dice);
}

/** Nobody has allowed this stop, so requests may fail meanwhile. */
async function crashAndRestart(fleet, dice, { asksToStop = true } = {}) {
  const machine = dice.pick(fleet.running);
  await fleet.stop(machine, dice.pick(["crash", "power cut"]));
  if (asksToStop) await askAtBadMoment(fleet, dice.pick(fleet.running), dice);
  await fleet.start(machine);
}
