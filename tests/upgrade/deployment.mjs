// Three nodes of a released version on a real etcd, and their rolling restart under load.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";

import { StorageNode } from "../harness/cluster.mjs";
import { startEtcd } from "./etcd.mjs";
import { JOIN_DELAY_S } from "./feature-level.mjs";
import { Load } from "./load.mjs";

export class Deployment {
  nodes = [];
  #scope;
  #flags;

  /** `current` must be able to read the cluster's status. */
  static async start(scope, released, current, flags = []) {
    const deployment = new Deployment(scope, [`--etcd=${await startEtcd(scope)}`, `--join-delay-s=${JOIN_DELAY_S}`, ...flags]);
    for (const number of [1, 2, 3]) deployment.nodes.push(await deployment.createNode(`node-${number}`));
    await Promise.all(deployment.nodes.map((node) => node.start(released.binary)));
    deployment.cli = current.cli(deployment.nodes);
    await deployment.cli.untilHealthy();
    return deployment;
  }

  /** Resolves to the `cluster`, and to both versions signed in with its admin key. */
  static async startSecured(scope, versions, flags = []) {
    assert.equal(await scope.spawn("init", versions.released.binary, ["init", "--no-tls", "keys"]).exited, 0);
    const tokenFile = join(scope.folder, "keys/admin.key");
    const admin = { tokenFile, token: (await readFile(tokenFile, "utf8")).trim() };
    const [released, current] = [versions.released.signedIn(admin), versions.current.signedIn(admin)];
    const cluster = await Deployment.start(scope, released, current, ["--secrets-file=keys/secrets.toml", "--peer-tls=require", ...flags]);
    return { cluster, released, current };
  }

  constructor(scope, flags) {
    this.#scope = scope;
    this.#flags = flags;
  }

  createNode(name) {
    return StorageNode.create(this.#scope, name, this.#flags);
  }

  async startLoad(versions) {
    this.load = await Load.start(this.#scope, versions, this.nodes);
    await this.load.advance();
  }

  async restart(node, version, whileStopped) {
    assert.equal(await node.stop(), 0, `${node.name} did not stop cleanly`);
    await this.load.advance();
    await whileStopped?.();
    await node.start(version.binary);
    await this.cli.untilHealthy();
    await this.load.advance();
  }

  /** Reads the stopped load's writes back with each version's package, and scrubs. */
  async verify(versions) {
    for (const version of versions) await this.load.verify(version.store(this.nodes));
    await this.cli.run("cluster", "scrub");
    console.log(`     load: ${this.load.summary()}`);
  }
}
