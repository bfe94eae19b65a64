// One machine of the lab: its folder, its own etcd program, two disks that are file systems of their own, and its process.

import assert from "node:assert/strict";

import { within } from "../../harness/wait.mjs";

export const OUT_AFTER_S = 15;
const QUICK = `--join-delay-s=1 --wave=1024 --stop-grace-s=1 --lease-ttl-s=5 --out-after-s=${OUT_AFTER_S} --reserve=16Mi`;

export class Machine {
  /** All its processes so far. */
  programs = [];
  /** Whether it should be running. */
  isOn = false;
  #operator;

  constructor(operator, name) {
    this.#operator = operator;
    this.name = name;
    this.host = `${name}.example`;
    this.root = `/run/machines/${this.host}`;
    this.folder = `${this.root}/holdfast`;
    this.disks = [`${this.root}/one`, `${this.root}/two`];
  }

  get program() {
    return this.programs.at(-1);
  }

  /** Makes it a new machine, with a copy of its folder in `source`. */
  async install(etcd, source = "cluster") {
    for (const path of [this.root, ...this.disks]) await this.mountEmpty(path);
    await this.#operator.run(`cp -r ${source}/${this.host} ${this.folder}; mkdir ${this.root}/bin`);
    await this.installEtcd(etcd);
  }

  installEtcd({ path }) {
    return this.#operator.run(`ln -sf '${path}' ${this.root}/bin/etcd`);
  }

  mountEmpty(path) {
    return this.#operator.run(`mkdir -p ${path}; if mountpoint -q ${path}; then umount --lazy ${path}; fi; mount -t tmpfs -o size=1g none ${path}`);
  }

  /** The file `on` tells a delivery that the machine can be reached. */
  async start(flags = "") {
    await this.#operator.run(`touch ${this.root}/on; ip link set to-${this.name} master switch`);
    const serve = `holdfast serve --config ${this.folder}/node.toml --data-dirs=${this.disks} ${QUICK} ${flags}`;
    this.programs.push(this.#operator.spawn(`PATH=${this.root}/bin:$PATH; exec nsenter --net=/run/netns/${this.name} ${serve}`));
    this.isOn = true;
  }

  /** `how` is "shutdown", "crash" or "power cut". A power cut resets no connection, but unlike a real one it keeps unsynced writes. */
  async stop(how) {
    this.isOn = false;
    if (how === "power cut") await this.#operator.run(`ip link set to-${this.name} nomaster`);
    this.program.kill(how === "shutdown" ? "SIGTERM" : "SIGKILL");
    const status = await within(120_000, `the ${how} of ${this.host}`, this.program.exited);
    if (how === "shutdown") assert.equal(status, 0);
    await this.#operator.run(`rm ${this.root}/on`);
  }

  assertRunning() {
    assert.equal(this.program.status, undefined, `${this.host} has exited by itself:\n${this.program.stderr.slice(-2000)}`);
  }
}
