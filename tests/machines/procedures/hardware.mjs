// Machines and disks that come and go. While the copies are made, `ok-to-stop` is asked about another machine.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";

import { until } from "../../harness/wait.mjs";
import { TIMEOUT } from "./fleet.mjs";
import { crashIfDrawn, runInterrupted } from "./interruption.mjs";
import { askAtBadMoment, restartWhenAllowed } from "./stopping.mjs";

/** The lab has four names, so after a retirement this invites the retired one again. */
export async function add(fleet, step) {
  const machine = fleet.machines.find((it) => !fleet.members.includes(it));
  const wasRetired = existsSync(fleet.path(`cluster/${machine.host}`));
  await fleet.holdfast(`cluster invite ${machine.host} ${wasRetired ? "--renew" : ""}`);
  fleet.members.push(machine);
  await join(fleet, step, machine);
}

export async function replace(fleet, step) {
  const machine = step.dice.pick(fleet.members);
  await fleet.stop(machine, "power cut");
  await askAtBadMoment(fleet, step.dice.pick(fleet.running), step.dice);
  await join(fleet, step, machine);
}

export async function retireAlive(fleet, step) {
  const machine = step.dice.pick(fleet.members);
  await retire(fleet, step, machine);
  await fleet.stop(machine, "power cut");
  await fleet.ledger.verify();
}

export async function retireDead(fleet, step) {
  const machine = step.dice.pick(fleet.members);
  await fleet.stop(machine, "power cut");
  await retire(fleet, step, machine);
}

export async function swapDisk(fleet, step) {
  const { dice } = step;
  const machine = dice.pick(fleet.members);
  const disk = dice.pick(machine.disks);
  const { node_id: id } = (await fleet.nodesOf(machine)).find((node) => node.folder === disk && node.up);
  fleet.note(`  swapping ${disk}`);
  await fleet.holdfast(`cluster ok-to-stop ${machine.host}:${disk} ${TIMEOUT}`);
  await fleet.holdfast(`disk remove ${disk}`);
  await until("the disk's node has stopped", async () => !(await fleet.nodesOf(machine)).some((node) => node.node_id === id && node.up));
  await fleet.ledger.verify();
  await askAtBadMoment(fleet, dice.pick(fleet.others(machine)), dice);
  await machine.mountEmpty(disk);
  await fleet.holdfast(`disk add ${disk}`);
  await whileFilling(fleet, step, machine);
}

async function join(fleet, step, machine) {
  await machine.install(fleet.etcd);
  await fleet.start(machine);
  await whileFilling(fleet, step, machine);
}

async function whileFilling(fleet, step, machine) {
  await crashIfDrawn(fleet, step);
  await restartWhenAllowed(fleet, step.dice.pick(fleet.others(machine)), step.dice);
  const holds = (node) => node.up && node.encrypted && node.replica_of > 0;
  await until(`both disks of ${machine.host} hold encrypted replicas`, async () => (await fleet.nodesOf(machine)).filter(holds).length === 2);
}

async function retire(fleet, step, machine) {
  fleet.note(`  retiring ${machine.name}`);
  await runInterrupted(fleet, step, { words: `cluster retire ${machine.host} ${TIMEOUT}`, isUnderWay: (printed) => /will move/.test(printed) });
  fleet.members = fleet.others(machine);
  assert.deepEqual((await fleet.nodesOf(machine)).filter((node) => node.replica_of > 0), []);
  assert.deepEqual((await fleet.etcdMembers()).map((it) => it.host).sort(), fleet.members.map((it) => it.host).sort());
}
