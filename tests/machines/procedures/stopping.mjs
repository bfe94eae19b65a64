// Takes `ok-to-stop` at its word: after every yes the machine stops, and the rest must serve every key.

import assert from "node:assert/strict";

import { TIMEOUT } from "./fleet.mjs";

/** Waits for a yes, and stops the machine at that first moment. It stays off. */
export async function stopWhenAllowed(fleet, machine, { dice, question = "ok-to-stop" }) {
  await fleet.holdfast(`cluster ${question} ${machine.host} ${TIMEOUT}`, { at: [dice.pick(fleet.running)] });
  await stopAndVerify(fleet, machine, drawStop(dice));
}

export async function restartWhenAllowed(fleet, machine, dice) {
  await stopWhenAllowed(fleet, machine, { dice });
  await fleet.start(machine);
}

/** Asks briefly, and accepts a no. After a yes, the machine is restarted. */
export async function askAtBadMoment(fleet, machine, dice) {
  const how = drawStop(dice);
  const { status, stderr } = await fleet.attempt(`cluster ok-to-stop ${machine.host} --timeout 6s`, { at: [dice.pick(fleet.running)] });
  if (status === 0) {
    await stopAndVerify(fleet, machine, how);
    return fleet.start(machine);
  }
  assert.match(stderr, /not safe/);
  fleet.answers.no++;
  fleet.note(`  ok-to-stop ${machine.name}: ${stderr.trim().split("\n").at(-1)}`);
}

function drawStop(dice) {
  return dice.pick(["shutdown", "crash", "power cut"]);
}

async function stopAndVerify(fleet, machine, how) {
  fleet.answers.yes++;
  fleet.note(`  ok-to-stop ${machine.name}: yes`);
  await fleet.stop(machine, how);
  await fleet.ledger.verify();
  await fleet.ledger.goesOn();
  // A linearizable read, which needs etcd's quorum.
  await fleet.run(fleet.etcdctl("get /upkeep"));
}
