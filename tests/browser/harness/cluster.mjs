// Real nodes on loopback.

import { join } from "node:path";

import { Cli } from "./cli.mjs";
import { freePort } from "./ports.mjs";
import { untilServing, within } from "./wait.mjs";

/** Starts three nodes and waits until all partitions are healthy. `flags` returns one node's additional flags. */
export async function startCluster(scope, binary, flags) {
  const nodes = [];
  for (const name of ["node-1", "node-2", "node-3"]) nodes.push(await StorageNode.create(scope, name, await flags()));
  await Promise.all(nodes.map((node) => node.start(binary)));
  await new Cli(scope, binary, nodes[0].url).untilHealthy();
  return nodes;
}

/** A node whose addresses and data folder outlast its process. */
export class StorageNode {
  #scope;
  #flags;
  #program;

  static async create(scope, name, flags) {
    return new StorageNode(scope, name, await freePort(), [`--peer-listen=127.0.0.1:${await freePort()}`, ...flags]);
  }

  constructor(scope, name, port, flags) {
    this.name = name;
    this.address = `127.0.0.1:${port}`;
    this.url = `http://${this.address}`;
    this.#scope = scope;
    this.#flags = [
      `--data-dir=${join(scope.folder, name)}`,
      `--client-listen=${this.address}`,
      `--zone=${name}`,
      ...flags,
    ];
  }

  /** Starts the process without waiting for it to become ready. */
  spawn(binary) {
    this.#program = this.#scope.spawn(this.name, binary, ["serve", ...this.#flags]);
    return this.#program;
  }

  start(binary) {
    return untilServing(this.spawn(binary), `${this.url}/readyz`);
  }

  signal(name) {
    this.#program.kill(name);
  }

  /** Stops gracefully; resolves to the exit code. */
  stop() {
    this.signal("SIGTERM");
    return within(60_000, this.name, this.#program.exited);
  }
}
