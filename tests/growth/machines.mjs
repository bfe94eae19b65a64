// Secured processes with any number of disks, on the loopback addresses of a private network namespace. Needs Linux and etcd.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { Agent, request } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";

import { Cli } from "../harness/cli.mjs";
import { binary } from "../harness/settings.mjs";
import { untilServing, within } from "../harness/wait.mjs";

export const CLIENT_PORT = 7070;
/** The port of a machine's first disk. Each further disk takes the next one. */
export const PEER_PORT = 7071;
const ETCD_URL = "http://127.0.0.1:2379";
const REQUEST_TIMEOUT_MS = 60_000;

/** The body of the object `name`, so that a reader needs no copy of it. */
export const bodyOf = (name, bytes) => Buffer.alloc(bytes, createHash("sha256").update(name).digest());

/** Starts `count` machines and waits until all partitions are healthy. One machine is standalone, and several share one etcd. */
export async function startMachines(scope, { count, disks = 1, flags = [] }) {
  assert.equal(await scope.spawn("init", binary, ["init", "--no-tls", "keys"]).exited, 0);
  const allFlags = ["--secrets-file=keys/secrets.toml", "--stop-grace-s=0", "--log-format=json", ...flags];
  if (count > 1) {
    await startEtcd(scope);
    allFlags.push(`--etcd=${ETCD_URL}`, `--bootstrap-nodes=${count * disks}`);
  }
  const machines = Array.from({ length: count }, (_, at) => new Machine(scope, { number: at + 1, disks, flags: allFlags }));
  await Promise.all(machines.map((machine) => machine.start()));
  await machines[0].cli.run("cluster", "wait", `--nodes=${count * disks}`, "--timeout=3m");
  return machines;
}

function startEtcd(scope) {
  const addresses = [`--listen-client-urls=${ETCD_URL}`, `--advertise-client-urls=${ETCD_URL}`, "--listen-peer-urls=http://127.0.0.1:2380"];
  return untilServing(scope.spawn("etcd", "etcd", ["--data-dir=etcd", ...addresses]), `${ETCD_URL}/health`);
}

/** One process, which is also one zone. */
class Machine {
  #scope;
  #flags;
  #agent = new Agent({ keepAlive: true });

  constructor(scope, { number, disks, flags }) {
    const host = `127.0.0.${number}`;
    this.name = `machine-${number}`;
    this.url = `http://${host}:${CLIENT_PORT}`;
    this.folders = Array.from({ length: disks }, (_, at) => join(scope.folder, this.name, `disk-${at + 1}`));
    this.adminKey = readFileSync(join(scope.folder, "keys/admin.key"), "utf8").trim();
    this.cli = new Cli(scope, binary, this.url, ["--token-file=keys/admin.key"]);
    const several = [`--data-dirs=${this.folders}`, "--allow-shared-device", `--state-dir=${this.name}/state`];
    const storage = disks > 1 ? several : [`--data-dir=${this.folders[0]}`];
    this.#flags = [...storage, `--client-listen=${host}:${CLIENT_PORT}`, `--peer-listen=${host}:${PEER_PORT}`, `--zone=${this.name}`, ...flags];
    this.#scope = scope;
    scope.defer(() => this.#agent.destroy());
  }

  /** `wrapper` is a command that becomes the node, and so keeps its process id. */
  start(wrapper = []) {
    const [command, ...args] = [...wrapper, binary, "serve", ...this.#flags];
    this.program = this.#scope.spawn(this.name, command, args);
    return untilServing(this.program, `${this.url}/readyz`);
  }

  stop(signal = "SIGTERM") {
    this.#agent.destroy();
    this.program.kill(signal);
    return within(60_000, this.name, this.program.exited);
  }

  /** Resolves to the response once its headers have arrived. */
  open(method, path, { body, token = this.adminKey, headers, ...options } = {}) {
    const all = { method, agent: this.#agent, headers: { authorization: `Bearer ${token}`, ...headers }, ...options };
    return new Promise((resolve, reject) => request(this.url + path, all, resolve).on("error", reject).end(body));
  }

  /** Resolves to the body of a success, and is never retried. The error of any other response has its `status`. */
  async send(method, path, options) {
    const response = await this.open(method, path, { signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS), ...options });
    const bytes = await buffer(response);
    const status = response.statusCode;
    if (status >= 300) throw Object.assign(new Error(`${method} ${path}: ${status} ${bytes}`), { status });
    return bytes;
  }

  /** `name` is `BUCKET/KEY`. */
  put(name, bytes, token) {
    return this.send("PUT", `/o/${name}`, { body: bodyOf(name, bytes), token });
  }

  async assertHolds(name, bytes) {
    assert((await this.send("GET", `/o/${name}`)).equals(bodyOf(name, bytes)), `${name} has the wrong bytes`);
  }

  async list(bucket, query) {
    return JSON.parse(await this.send("GET", `/o/${bucket}?${new URLSearchParams(query)}`));
  }

  /** The complete lines that the current process has logged. */
  log() {
    const lines = this.program.stderr.split("\n").slice(0, -1);
    return lines.filter((line) => line.startsWith("{")).map((line) => JSON.parse(line));
  }
}
