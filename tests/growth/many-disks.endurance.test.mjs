// The largest cluster of docs/sizing.md, under load, through the loss of a disk and of a machine. It prints that page's figures.
// Needs Linux, etcd, ss, ip, unshare and 5 GB of disk.

import assert from "node:assert/strict";
import { mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { cpuCounter, longCpuCounter, resourcesOf } from "../bench/processes.mjs";
import { enterNetworkNamespace } from "../harness/network-namespace.mjs";
import { Scope } from "../harness/scope.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { holdsFilesIn, packetCounter, peerSocketsOf } from "./counters.mjs";
import { LARGE_BYTES, Load, SMALL_BYTES } from "./load.mjs";
import { startMachines } from "./machines.mjs";

enterNetworkNamespace();

const MACHINES = 6;
const DISKS = 12;
const REPLICAS = 3;
const PARTITIONS = 1024;
/** Long enough for a failed disk to be replaced before it is given up. */
const OUT_AFTER_S = 30;
/** The disks hold little, so only `direct-repair-s=0` gives the repair that full ones get. */
const FLAGS = ["--direct-repair-s=0", `--out-after-s=${OUT_AFTER_S}`, "--join-delay-s=1", "--reserve=16Mi"];
/** Until large objects are in their bins, and the last checkpoint is written. */
const SETTLE_MS = 15_000;
const STEADY_S = 30;
const STEP_TIMEOUT_MS = 600_000;

test("72 disks lose a disk and then a machine, and no acknowledged write", async (t) => {
  const scope = Scope.of(t);
  const machines = await startMachines(scope, { count: MACHINES, disks: DISKS, flags: FLAGS });
  const survivors = machines.slice(0, -1);
  const load = new Load(scope, survivors);
  const warnings = warningCounter(machines);
  const cpuSeconds = longCpuCounter(survivors);
  const report = (phase, figures) => {
    console.log(`${phase}: ${JSON.stringify({ ...figures, survivorsCpuS: Math.round(cpuSeconds()), warnings: warnings() })}`);
  };
  report("start", {});

  await load.fill(5000, SMALL_BYTES);
  await load.fill(300, LARGE_BYTES);
  await sleep(SETTLE_MS);
  report("filled", { objects: load.acknowledged.length });
  const { layout_version } = await machines[0].cli.status();
  report("idle", await measureIdling(machines));
  load.start();
  await sleep(STEADY_S * 1000);
  report("no fault", load.endPeriod());
  assert.equal((await machines[0].cli.status()).layout_version, layout_version, "the layout changed without a fault");

  report("a disk is replaced", { ...(await replaceDisk(scope, machines)), ...load.endPeriod() });
  const loss = await loseMachine(machines);
  await load.stop();
  report("a machine is lost", { ...loss, ...load.endPeriod() });

  await load.verify();
  await until("every object has all its replicas", async () => {
    const { nodes } = await machines[0].cli.status();
    return nodes.reduce((sum, node) => sum + (node.report?.records ?? 0), 0) >= REPLICAS * load.acknowledged.length;
  });
  report("read back", { objects: load.acknowledged.length, peakMiB: rangeOf(survivors.map((machine) => resourcesOf(machine).peakMiB)) });
});

/** The figures are for one process: the mean for rates, and otherwise the least and the greatest. */
async function measureIdling(machines) {
  const cpu = cpuCounter(machines);
  const packets = packetCounter();
  await sleep(STEADY_S * 1000);
  const perSecond = (counter) => Math.round(counter() / STEADY_S / machines.length);
  const rates = { cpuMsPerS: perSecond(cpu), packetsPerS: perSecond(packets) };
  const resources = machines.map((machine) => ({ ...resourcesOf(machine), peerSockets: peerSocketsOf(machine) }));
  return { ...rates, ...Object.fromEntries(Object.keys(resources[0]).map((name) => [name, rangeOf(resources.map((one) => one[name]))])) };
}

/** A disk fails without warning, and an empty one takes its place. The times count from the failure. */
async function replaceDisk(scope, [observer, machine]) {
  const folder = machine.folders[DISKS / 2];
  const before = await observer.cli.status();
  const lost = before.nodes.find((node) => node.folder === folder);
  const isNew = (node) => node.folder === folder && node.node_id !== lost.node_id;
  const disk = async (...args) => assert.equal(await scope.spawn(`disk ${args[0]}`, binary, ["disk", ...args, folder]).exited, 0);
  const seconds = stopwatch();

  rmSync(join(folder, "wal"), { recursive: true, maxRetries: 5 });
  await untilStatus(machine, "the disk has failed", ({ disks }) => disks[folder]);
  const noticedS = seconds();
  await disk("remove");
  await until("the disk is released", () => !holdsFilesIn(machine, folder));
  renameSync(folder, `${folder}.failed`);
  mkdirSync(folder);
  await disk("add", "--allow-shared-device");
  const replacedS = seconds();

  const repaired = await untilStatus(observer, "redundancy is back", (status) => isRedundantWithout(status, [lost]));
  const redundantS = seconds();
  const receivers = receiversBetween(before, repaired);
  assert(receivers > DISKS, `only ${receivers} disks took part in the repair`);
  const fairShare = Math.floor((REPLICAS * PARTITIONS) / (MACHINES * DISKS));
  const isFilled = (status) => isSettled(status) && status.nodes.find(isNew)?.replica_of >= fairShare;
  const filled = await untilStatus(observer, "the new disk is filled", isFilled);
  return { ...lossOf([lost]), noticedS, replacedS, redundantS, receivers, filledS: seconds(), layouts: filled.layout_version - before.layout_version };
}

/** The last machine is killed, and does not return. The times count from the kill. */
async function loseMachine(machines) {
  const [observer] = machines;
  const machine = machines.at(-1);
  const before = await observer.cli.status();
  const lost = before.nodes.filter((node) => node.zone === machine.name);
  const seconds = stopwatch();
  await machine.stop("SIGKILL");
  await untilStatus(observer, "the repair begins", (status) => status.layout_version > before.layout_version);
  const givenUpS = seconds();
  const repaired = await untilStatus(observer, "redundancy is back", (status) => isRedundantWithout(status, lost));
  const redundantS = seconds();
  const settled = await untilStatus(observer, "no partition moves", isSettled);
  assert.equal(settled.partitions_at_risk.zone, 0);
  const layouts = settled.layout_version - before.layout_version;
  return { ...lossOf(lost), givenUpS, redundantS, receivers: receiversBetween(before, repaired), settledS: seconds(), layouts };
}

/** Asks about twice a second, because a status is work for every node. */
async function untilStatus(machine, description, isSo) {
  let status;
  const look = async () => {
    await sleep(400);
    status = await machine.cli.status();
    return isSo(status);
  };
  await until(description, look, STEP_TIMEOUT_MS);
  return status;
}

/** A partition leaves a lost disk only once its new replica is complete. */
function isRedundantWithout({ nodes }, lost) {
  return !nodes.some((node) => node.replica_of > 0 && lost.some(({ node_id }) => node_id === node.node_id));
}

function isSettled({ partitions }) {
  return partitions.whole === PARTITIONS && partitions.moving === 0;
}

/** How many of the old disks have copied something. */
function receiversBetween(before, after) {
  const copied = new Map(before.nodes.map((node) => [node.node_id, node.report?.copied_bytes]));
  return after.nodes.filter((node) => node.report?.copied_bytes > copied.get(node.node_id)).length;
}

function lossOf(nodes) {
  const sum = (of) => nodes.reduce((total, node) => total + of(node), 0);
  return { lostReplicas: sum((node) => node.replica_of), lostMB: Math.round(sum((node) => node.report?.bytes) / 1e6) };
}

/** Returns a function that counts the warnings and errors since its last call, by message. */
function warningCounter(machines) {
  const seen = new Map();
  return () => {
    const counts = {};
    for (const machine of machines) {
      const lines = machine.log();
      for (const { level, message } of lines.slice(seen.get(machine))) {
        if (level === "WARN" || level === "ERROR") counts[message] = (counts[message] ?? 0) + 1;
      }
      seen.set(machine, lines.length);
    }
    return counts;
  };
}

function stopwatch() {
  const began = performance.now();
  return () => Math.round((performance.now() - began) / 100) / 10;
}

function rangeOf(values) {
  return [Math.min(...values), Math.max(...values)].map(Math.round);
}
