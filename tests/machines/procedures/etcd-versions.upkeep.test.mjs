// A rolling upgrade through every build of etcd, and then one machine that starts with the minor version before.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { test } from "node:test";

import { until } from "../../harness/wait.mjs";
import { enterLab } from "../lab.mjs";
import { Dice } from "./dice.mjs";
import { etcdBuilds } from "./etcd-builds.mjs";
import { Fleet } from "./fleet.mjs";
import { askAtBadMoment, stopWhenAllowed } from "./stopping.mjs";

enterLab();

const dice = new Dice("etcd versions");

test("etcd keeps its members through upgrades and a wrong version", (t) => {
  const builds = etcdBuilds();
  const newest = builds.at(-1);
  const outdated = builds.findLast((build) => build.minor !== newest.minor);
  assert.ok(outdated, `this needs two minor versions of etcd, but all are ${newest.minor}`);
  return Fleet.test(t, { size: 3, etcd: builds[0] }, async (fleet) => {
    const members = await fleet.etcdMembers();
    for (const build of builds.slice(1)) {
      fleet.note(`upgrade to etcd ${build.version}`);
      for (const machine of fleet.members) await restartWith(fleet, machine, build);
      await untilAllRun(fleet, build);
      await assertKept(fleet, members);
    }

    const machine = dice.pick(fleet.members);
    fleet.note(`${machine.name} starts with etcd ${outdated.version}`);
    await restartWith(fleet, machine, outdated);
    const namesBoth = (text) => text.includes(outdated.version) && text.includes(newest.version);
    await until("its log names both versions", () => machine.program.stderr.split("\n").some(namesBoth));
    await until("the doctor names both versions", async () => (await fleet.findings()).some((it) => namesBoth(it.problem)));
    // All replicas are up, so only etcd's quorum forbids this.
    await askAtBadMoment(fleet, dice.pick(fleet.others(machine)), dice);
    await assertKept(fleet, members);

    await machine.installEtcd(newest);
    await untilAllRun(fleet, newest);
    await assertKept(fleet, members);
  });
});

async function restartWith(fleet, machine, build) {
  await stopWhenAllowed(fleet, machine, { dice });
  await machine.installEtcd(build);
  await fleet.start(machine);
}

/** etcd raises the cluster's version some seconds after its last member's. */
async function untilAllRun(fleet, { version, minor }) {
  await fleet.settle();
  for (const { host } of fleet.members) {
    const identity = { cert: fleet.read(`cluster/${host}/etcd-cert.pem`), key: fleet.read(`cluster/${host}/etcd-key.pem`), headers: {} };
    await until(`${host} runs etcd ${version}`, async () => {
      const { etcdserver, etcdcluster } = JSON.parse((await fleet.ledger.send(`https://${host}:7068/version`, identity)).body);
      return etcdserver === version && etcdcluster === `${minor}.0`;
    });
  }
}

/** A member that was removed and added again would have a new id. */
async function assertKept(fleet, members) {
  assert.deepEqual(await fleet.etcdMembers(), members);
  for (const { host, folder } of fleet.members) {
    assert.ok(existsSync(`${folder}/state/etcd/member/wal`) && !existsSync(`${folder}/state/etcd.failed`), `${host} has set etcd's data aside`);
  }
}
