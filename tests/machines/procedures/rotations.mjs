// The four rotations, each with the proof that a copy of `cluster/` from before has lost that power, and the ageing that calls for one.

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { connect } from "node:tls";

import { until, within } from "../../harness/wait.mjs";
import { url } from "../cluster.mjs";
import { TIMEOUT } from "./fleet.mjs";
import { runInterrupted } from "./interruption.mjs";
import { stopWhenAllowed } from "./stopping.mjs";

/** Like scp, it writes in place, takes a moment, and fails while the machine is off. */
const DELIVER = 'sleep 0.2 && test -e /run/machines/$HOST/on && cp "$@" /run/machines/$HOST/holdfast/ && echo delivered';

export async function rotateSecrets(fleet, step) {
  await rotate(fleet, step, { kind: "secrets", phases: 3 });
  const headers = { authorization: `Bearer ${fleet.read("old/admin.key").trim()}` };
  for (const { name } of fleet.members) assert.equal((await fleet.ledger.send(`${url(name)}/o/ledger/any`, { headers })).status, 401);
  await fleet.assertRefused(fleet.command(`${rotation("secrets")} --folder old`), /outdated copy/);

  // An operator replaces a machine from the old copy by mistake, and then from the right one.
  const machine = step.dice.pick(fleet.members);
  await stopWhenAllowed(fleet, machine, step);
  await machine.install(fleet.etcd, "old");
  await machine.start();
  const isListening = async () => Number.isInteger((await fleet.ledger.send(`${url(machine.name)}/readyz`)).status);
  await until("the outdated machine listens or exits", () => machine.program.status !== undefined || isListening());
  const pause = await fleet.attempt("cluster pause", { at: [machine], key: "old/admin.key" });
  assert.notEqual(pause.status, 0, "the old admin key has paused the cluster");
  fleet.note(`  with the old secrets: ${pause.stderr.trim()}`);
  await machine.stop("crash");
  assert.equal((await fleet.status()).paused, false);
  await machine.install(fleet.etcd);
  await fleet.start(machine);
}

export async function rotateDiskKey(fleet, step) {
  await rotate(fleet, step, { kind: "disk-key", phases: 2 });
  const machine = step.dice.pick(fleet.members);
  await stopWhenAllowed(fleet, machine, step);
  await machine.start("--encryption-key-file=old/disk.key");
  assert.notEqual(await within(120_000, "a start with the old disk key", machine.program.exited), 0);
  assert.match(machine.program.stderr, /encrypted with another key/);
  await fleet.start(machine);
}

export async function renewCertificates(fleet, step) {
  await rotate(fleet, step, { kind: "certificates", phases: 1 });
  await assertNewCertificates(fleet);
}

export async function replaceAuthority(fleet, step) {
  await rotate(fleet, step, { kind: "certificates --new-ca", phases: 3 });
  await assertNewCertificates(fleet);
  await fleet.assertRefused(fleet.command("cluster status", { ca: "old/ca.pem" }), /certificate/);
  const { host: client } = step.dice.pick(fleet.members);
  const identity = (folder) => ({ cert: fleet.read(`${folder}/${client}/etcd-cert.pem`), key: fleet.read(`${folder}/${client}/etcd-key.pem`), headers: {} });
  for (const { host } of await fleet.etcdMembers()) {
    for (const port of [7068, 7069]) {
      const ask = async (folder) => (await fleet.ledger.send(`https://${host}:${port}/version`, identity(folder))).status;
      assert.equal(await ask("cluster"), 200);
      assert.match(String(await ask("old")), /ALERT|ECONNRESET|EPIPE/, `etcd at ${host}:${port} must refuse the old certificate`);
    }
  }
}

/** Moves the running cluster to the present, where its certificates have expired or are about to, and applies the remedies. */
export async function age(fleet, step) {
  const haveExpired = fleet.clock.issuesExpired;
  const untilFound = (text, isFound) => until(`the doctor's finding ${text} is ${isFound}`, async () => (await fleet.findings()).some((it) => text.test(it.problem)) === isFound);
  await untilFound(/expire/, false);
  fleet.clock.set(0);
  if (haveExpired) await fleet.assertRefused(fleet.command("cluster status"), /expired/i);
  else await untilFound(/expires within \d+ days/, true);

  // Puts may fail around a jump of the clocks, so this rotation is never undisturbed.
  // A machine refuses to start with an expired certificate, so none stops before each has its new one.
  const count = step.interruption === "machine" ? fleet.members.length : 1;
  const kind = step.dice.pick(["certificates", "certificates --new-ca"]);
  fleet.note(`  rotating ${kind}`);
  await runInterrupted(fleet, step, { words: rotation(kind), isUnderWay: (printed) => deliveries(printed) >= count, asksToStop: !haveExpired });
  await untilFound(/has jumped/, true);
  await fleet.run(`touch ${fleet.members.flatMap((it) => it.disks).map((disk) => `${disk}/accept-clock`).join(" ")}`);
  await untilFound(/has jumped/, false);
  await untilFound(/expire/, false);
}

function rotation(kind) {
  return `cluster rotate ${kind} --yes --deliver '${DELIVER}' ${TIMEOUT}`;
}

function deliveries(printed) {
  return printed.match(/^delivered$/gm)?.length ?? 0;
}

/** Leaves the former `cluster/` in `old/`. */
async function rotate(fleet, step, { kind, phases }) {
  await fleet.run("rm -rf old; cp -r cluster old");
  const words = rotation(kind);
  if (step.interruption === "nothing") {
    await fleet.ledger.withoutFailures(() => fleet.holdfast(words));
  } else {
    const count = 1 + step.dice.below(phases * fleet.members.length);
    fleet.note(`  interrupting after delivery ${count}`);
    await runInterrupted(fleet, step, { words, isUnderWay: (printed) => deliveries(printed) >= count });
  }
  fleet.note("  rotated");
}

async function assertNewCertificates(fleet) {
  for (const { host } of fleet.members) {
    const socket = connect({ host, port: 7070, ca: fleet.read("cluster/ca.pem"), rejectUnauthorized: !fleet.clock.issuesExpired });
    await within(30_000, `the handshake with ${host}`, once(socket, "secureConnect"));
    const presented = socket.getPeerCertificate().fingerprint256;
    socket.destroy();
    const fingerprintIn = (folder) => new X509Certificate(fleet.read(`${folder}/${host}/cert.pem`)).fingerprint256;
    assert.equal(presented, fingerprintIn("cluster"));
    assert.notEqual(presented, fingerprintIn("old"));
  }
}
