// Machines that are off for a while, and return with their disks.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { until } from "../../harness/wait.mjs";
import { crashIfDrawn } from "./interruption.mjs";
import { OUT_AFTER_S } from "./machine.mjs";
import { askAtBadMoment, restartWhenAllowed, stopWhenAllowed } from "./stopping.mjs";

/** Three machines take over the replicas of a fourth. Two must wait for the third. */
export async function stayAway(fleet, step) {
  const machine = step.dice.pick(fleet.members);
  const before = await replicasOn(fleet, machine);
  await stopWhenAllowed(fleet, machine, step);
  await crashIfDrawn(fleet, step);
  if (fleet.running.length === 3) await until("its replicas are repaired elsewhere", async () => (await replicasOn(fleet, machine)) === 0);
  else await assertNoRepair(fleet, machine, before);
  await comeBack(fleet, step, machine);
}

export async function stayAwayInMaintenance(fleet, step) {
  const machine = step.dice.pick(fleet.members);
  const before = await replicasOn(fleet, machine);
  const windows = async () => (await fleet.nodesOf(machine)).filter((node) => node.maintenance_until).length;
  await stopWhenAllowed(fleet, machine, { dice: step.dice, question: "maintenance --for 1h" });
  await crashIfDrawn(fleet, step);
  await assertNoRepair(fleet, machine, before);
  assert.equal(await windows(), 2);
  await comeBack(fleet, step, machine);
  await until("the maintenance has ended", async () => (await windows()) === 0);
}

/** All machines at once. An interruption is a second cut during their recovery. */
export async function cutPower(fleet, { dice, interruption }) {
  const cut = () => Promise.all(fleet.members.map((machine) => fleet.stop(machine, "power cut")));
  await cut();
  if (interruption !== "nothing") {
    for (const machine of fleet.members) await machine.start();
    await until("a member of etcd starts", () => fleet.members.some((it) => /started etcd/.test(it.program.stderr)));
    await cut();
  }
  const late = dice.pick(fleet.members);
  await fleet.start(...fleet.members.filter((machine) => machine !== late));
  await comeBack(fleet, { dice }, late);
}

async function replicasOn(fleet, machine) {
  return (await fleet.nodesOf(machine)).reduce((sum, node) => sum + node.replica_of, 0);
}

async function assertNoRepair(fleet, machine, replicas) {
  await until("its registrations have expired", async () => (await fleet.nodesOf(machine)).every((node) => !node.registered));
  // The length of the absence is this procedure's input.
  await sleep((OUT_AFTER_S + 5) * 1000);
  assert.equal(await replicasOn(fleet, machine), replicas);
  assert.equal((await fleet.status()).partitions.moving, 0);
}

async function comeBack(fleet, { dice }, machine) {
  await fleet.assertRefused(fleet.command("cluster wait --timeout 3s"), /not ready/);
  await askAtBadMoment(fleet, dice.pick(fleet.running), dice);
  await fleet.start(machine);
  // The returned machine lacks the writes of its absence.
  await restartWhenAllowed(fleet, dice.pick(fleet.others(machine)), dice);
}
