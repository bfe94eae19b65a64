// Real nodes on loopback.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { Cli } from "./cli.mjs";
import { freePort } from "./ports.mjs";
import { binary as testedBinary } from "./settings.mjs";
import { slowDownIfChosen } from "./slow-node.mjs";
import { untilServing, within } from "./wait.mjs";

/** Starts three nodes and waits until all partitions are healthy. `flags` returns one node's additional flags. */
export async function startCluster(scope, binary, flags) {
  const nodes = [];
  for (const name of ["node-1", "node-2", "node-3"]) nodes.push(await StorageNode.create(scope, name, await flags()));
  await Promise.all(nodes.map((node) => node.start(binary)));
  await new Cli(scope, binary, nodes[0].url).untilHealthy();
  return nodes;
}

/** Runs `holdfast init` into the folder `name`. */
export async function createSecrets(scope, name = "keys", binary = testedBinary) {
  assert.equal(await scope.spawn("init", binary, ["init", name]).exited, 0);
  const adminKey = readFileSync(join(scope.folder, name, "admin.key"), "utf8").trim();
  return { adminKey, serveFlag: `--secrets-file=${name}/secrets.toml`, cliFlag: `--token-file=${name}/admin.key` };
}

/** A node whose addresses and data folder outlast its process. Changes to `folder` and `flags` apply at the next start. */
export class StorageNode {
  static async create(scope, name, flags) {
    return new StorageNode(scope, name, await freePort(), [`--peer-listen=127.0.0.1:${await freePort()}`, ...flags]);
  }

  constructor(scope, name, port, flags) {
    Object.assign(this, { scope, name, port, flags, folder: join(scope.folder, name), address: `127.0.0.1:${port}` });
    this.url = `http://${this.address}`;
  }

  /** Starts the process without waiting for it to become ready. `flags` apply to this start only. */
  spawn(binary = testedBinary, ...flags) {
    const own = [`--data-dir=${this.folder}`, `--client-listen=${this.address}`, `--zone=${this.zone ?? this.name}`];
    this.program = this.scope.spawn(this.name, binary, ["serve", ...own, ...this.flags, ...flags]);
    slowDownIfChosen(this);
    return this.program;
  }

  start(binary, ...flags) {
    return untilServing(this.spawn(binary, ...flags), `${this.url}/readyz`);
  }

  signal(name) {
    this.program.kill(name);
  }

  /** Stops gracefully by default; resolves to the exit code or signal. */
  stop(signal = "SIGTERM") {
    this.signal(signal);
    return within(60_000, this.name, this.program.exited);
  }
}
