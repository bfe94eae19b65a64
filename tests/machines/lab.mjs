// Machines as network namespaces on one bridge, inside a private namespace that reaches nothing else. Needs no privileges.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";

import { Scope } from "../harness/scope.mjs";
import { binary } from "../harness/settings.mjs";
import { until, within } from "../harness/wait.mjs";

/** Each is `NAME.example`, and its end of the bridge is `to-NAME`. */
const NETWORK = `mount -t tmpfs none /run
  ip link set lo up; ip link add switch up type bridge; ip address add 192.0.2.100/24 dev switch
  echo 127.0.0.1 localhost > /run/hosts; mount --bind /run/hosts /etc/hosts
  for name in a b c d; do
    address=192.0.2.$((++count)); echo $address $name.example >> /run/hosts
    ip netns add $name; ip link add to-$name up master switch type veth peer name eth0 netns $name
    ip -n $name address add $address/24 dev eth0; ip -n $name link set eth0 up; ip -n $name link set lo up
  done`;

/** Runs this script again in its own namespaces, and returns only there. */
export function enterLab() {
  if (process.env.IN_LAB) return execFileSync("bash", ["-ec", NETWORK]);
  const options = { stdio: "inherit", env: { ...process.env, IN_LAB: "1", PATH: `${process.env.PATH}:/usr/sbin` } };
  process.exit(spawnSync("unshare", ["--map-root-user", "--mount", "--net", process.execPath, ...process.execArgv, ...process.argv.slice(1)], options).status ?? 1);
}

/** An operator's folder, with `holdfast` on the PATH. Each script begins with `prelude`. */
export class Operator {
  prelude = "";

  constructor(test) {
    this.scope = Scope.of(test);
    mkdirSync(this.path("bin"));
    symlinkSync(binary, this.path("bin/holdfast"));
  }

  path(name) {
    return join(this.scope.folder, name);
  }

  spawn(script) {
    return this.scope.spawn(script, "bash", ["-euo", "pipefail", "-c", `PATH=$PWD/bin:$PATH\n${this.prelude}\n${script}`]);
  }

  async run(script) {
    const program = this.spawn(script);
    assert.equal(await within(180_000, script, program.exited), 0, `${script}\n${program.stderr}`);
    return program.stdout;
  }

  async assertRefused(script, reason) {
    const program = this.spawn(script);
    assert.notEqual(await within(60_000, script, program.exited), 0, script);
    assert.match(program.stderr, reason);
  }

  /** One line for each finding of the doctor: its code, problem and remedy. */
  async findings() {
    const { findings } = JSON.parse(await this.run("holdfast doctor --json || test $? = 1"));
    return findings.map(({ code, problem, remedy }) => `${code}: ${problem}: ${remedy}`).join("\n");
  }

  untilFinding(pattern) {
    return until(`the doctor finds ${pattern}`, async () => pattern.test(await this.findings()));
  }

  async status() {
    return JSON.parse(await this.run("holdfast cluster status --json"));
  }
}
