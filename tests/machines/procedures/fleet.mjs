// A cluster of three or four machines under a ledger, with the steps that all procedures share.

import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { until, within } from "../../harness/wait.mjs";
import { url } from "../cluster.mjs";
import { Operator } from "../lab.mjs";
import { Clock } from "./clock.mjs";
import { seed } from "./dice.mjs";
import { Ledger } from "./ledger.mjs";
import { Machine } from "./machine.mjs";

/** Below the limit of `Operator.run`, so that a command can say what it waits for. */
export const TIMEOUT = "--timeout 150s";
const NAMES = [..."abcd"];
const LOGS = fileURLToPath(new URL("../../../target/upkeep-logs", import.meta.url));

export class Fleet extends Operator {
  machines = NAMES.map((name) => new Machine(this, name));
  /** The machines that belong to the cluster, running or not. */
  members = [];
  /** Those of `ok-to-stop`. */
  answers = { yes: 0, no: 0 };

  /** Founds a cluster of `size` machines, runs `scenario` on it, and keeps the machines' logs if that fails. */
  static async test(t, options, scenario) {
    const fleet = new Fleet(t);
    try {
      await fleet.#found(options);
      await scenario(fleet);
    } catch (error) {
      fleet.#keepLogs(`${LOGS}/${seed}-${t.name.replace(/\W+/g, "-")}`);
      throw error;
    } finally {
      fleet.note(`HOLDFAST_SEED=${seed} ${JSON.stringify({ ...fleet.ledger?.counts, okToStop: fleet.answers })}`);
    }
  }

  async #found({ size, etcd, daysBehind = 0 }) {
    this.note(`HOLDFAST_SEED=${seed}: ${size} machines, etcd ${etcd.version}, founded ${daysBehind} days ago`);
    this.etcd = etcd;
    this.clock = new Clock(this.path("clock"), daysBehind);
    this.prelude = this.clock.exports();
    this.members = this.machines.slice(0, size);
    await this.run(`holdfast init cluster --encrypt --host ${this.members.map((it) => it.host)}`);
    this.ledger = new Ledger(this.scope, NAMES, () => ({
      ca: this.read("cluster/ca.pem"),
      headers: { authorization: `Bearer ${this.read("cluster/admin.key").trim()}` },
      // This process is on the real clock.
      rejectUnauthorized: !this.clock.issuesExpired,
    }));
    for (const machine of this.members) await machine.install(etcd);
    await this.start(...this.members);
    await this.settle();
    await this.ledger.goesOn(30);
  }

  #keepLogs(folder) {
    mkdirSync(folder, { recursive: true });
    for (const { name, programs } of this.machines) writeFileSync(`${folder}/${name}.log`, programs.map((it) => it.stderr).join("--- next start\n"));
    this.note(`the machines' logs are in ${folder}`);
  }

  get running() {
    return this.members.filter((machine) => machine.isOn);
  }

  others(machine) {
    return this.running.filter((other) => other !== machine);
  }

  note(text) {
    console.log(`${new Date().toISOString().slice(11, 19)} ${text}`);
  }

  read(name) {
    return readFileSync(this.path(name), "utf8");
  }

  /** The script that runs `holdfast WORDS` against the machines `at`. */
  command(words, { at = this.running, key = "cluster/admin.key", ca = "cluster/ca.pem" } = {}) {
    return `HOLDFAST_ENDPOINT=${at.map((it) => url(it.name))} HOLDFAST_ENDPOINTS_ONLY=true HOLDFAST_CA=${ca} HOLDFAST_TOKEN_FILE=${key} exec holdfast ${words}`;
  }

  holdfast(words, options) {
    return this.run(this.command(words, options));
  }

  /** Returns the ended program, whatever its exit code. */
  async attempt(words, options) {
    const program = this.spawn(this.command(words, options));
    await within(180_000, words, program.exited);
    return program;
  }

  /** The script that runs etcd's own client, with the certificate in the folder `identity`. */
  etcdctl(words, { at = this.running, identity = this.running[0].folder } = {}) {
    const tls = `--cacert cluster/ca.pem --cert ${identity}/etcd-cert.pem --key ${identity}/etcd-key.pem`;
    return `exec env -i PATH="$PATH" etcdctl --endpoints ${at.map((it) => `https://${it.host}:7068`)} ${tls} --command-timeout 60s ${words}`;
  }

  async etcdMembers() {
    const lines = (await this.run(this.etcdctl("member list"))).trim().split("\n");
    return lines.map((line) => line.split(", ")).map(([id, , host, , , isLearner]) => ({ id, host, votes: isLearner === "false" }));
  }

  async status() {
    return JSON.parse(await this.holdfast("cluster status --json"));
  }

  async nodesOf(machine) {
    return (await this.status()).nodes.filter((node) => node.machine === machine.host);
  }

  async findings() {
    const { status, stdout, stderr } = await this.attempt("doctor --json");
    assert.notEqual(stdout, "", stderr);
    const { findings } = JSON.parse(stdout);
    assert.equal(status, findings.length > 0 ? 1 : 0);
    return findings;
  }

  /** Returns once the machines say that they are ready, which is before they have caught up. */
  async start(...machines) {
    this.note(`  start ${machines.map((it) => it.name)}`);
    for (const machine of machines) await machine.start();
    for (const machine of machines) {
      await until(`${machine.host} is ready`, async () => {
        machine.assertRunning();
        return (await this.ledger.send(`${url(machine.name)}/readyz?quorum=true`)).status === 200;
      });
      this.ledger.serving.add(machine.name);
    }
  }

  stop(machine, how) {
    this.note(`  ${how} of ${machine.name}`);
    machine.assertRunning();
    this.ledger.serving.delete(machine.name);
    return machine.stop(how);
  }

  /** Waits as the manual says, and then requires a complete cluster that has every write. */
  async settle() {
    await this.holdfast(`cluster wait --nodes ${2 * this.members.length} ${TIMEOUT}`);
    for (const machine of this.members) {
      machine.assertRunning();
      for (const { stderr } of machine.programs) assert.doesNotMatch(stderr, /panicked at/);
    }
    const seats = await this.etcdMembers();
    assert.deepEqual(seats.map(({ host, votes }) => votes && this.members.some((it) => it.host === host)), [true, true, true], JSON.stringify(seats));
    await this.ledger.verify();
  }
}
