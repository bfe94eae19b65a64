// The system under test: secured nodes, an admin key, and clients that use it.

import assert from "node:assert/strict";
import { join } from "node:path";

import { S3 } from "@aws-sdk/client-s3";

import { Cli } from "../../harness/cli.mjs";
import { createSecrets, StorageNode } from "../../harness/cluster.mjs";
import { Scope } from "../../harness/scope.mjs";
import { binary, full } from "../../harness/settings.mjs";
import { isolateClients } from "./clients.mjs";
import { REGION, Wire } from "./wire.mjs";

export const DOMAIN = "s3.test";

export class Cluster {
  nodes = [];

  /** The cluster ends with the test `t`. A suite asks for three `nodes` if it tests that they agree. */
  static async start(t, { nodes = full ? 3 : 1, tls = false, flags = [] } = {}) {
    isolateClients();
    const cluster = new Cluster(Scope.of(t));
    await cluster.#start(nodes, tls, flags);
    return cluster;
  }

  constructor(scope) {
    this.scope = scope;
  }

  async #start(count, tls, more) {
    const secrets = await createSecrets(this.scope, "init");
    const flags = [secrets.serveFlag, `--s3-domains=${DOMAIN}`, ...more];
    if (count > 1) flags.push("--registry-dir=registry");
    if (tls) flags.push("--tls-cert=init/cert.pem", "--tls-key=init/key.pem");
    for (let number = 1; number <= count; number++) this.nodes.push(await StorageNode.create(this.scope, `node-${number}`, flags));
    for (const node of this.nodes) node.spawn();
    // Suites spread their requests over three URLs, which are equal if there is one node.
    this.urls = [0, 1, 2].map((index) => `${tls ? "https" : "http"}://${this.nodes[index % count].address}`);
    this.cli = new Cli(this.scope, binary, this.urls.slice(0, count).join(), [secrets.cliFlag, "--ca=init/ca.pem"]);
    await this.cli.run("cluster", "wait", `--nodes=${count}`, "--timeout=3m");
    this.admin = await this.createKey("admin", "--role=admin");
  }

  path(...names) {
    return join(this.scope.folder, ...names);
  }

  /** Runs a program that must succeed, in the cluster's folder. */
  async run(command, ...args) {
    const program = this.scope.spawn(command, command, args);
    assert.equal(await program.exited, 0, `${command} failed:\n${program.stdout}${program.stderr}`);
    return program;
  }

  async createKey(name, ...flags) {
    const { status, stdout, stderr } = await this.cli.attempt("key", "create", name, ...flags);
    assert.equal(status, 0, stderr);
    return { accessKeyId: stderr.match(/created key (\S+);/)[1], secretAccessKey: stdout.trim() };
  }

  /** The AWS SDK with its default settings, for the node with this index. */
  sdk(index = 0, options = {}) {
    const client = new S3({ endpoint: this.urls[index], region: REGION, credentials: { ...this.admin }, ...options });
    this.scope.defer(() => client.destroy());
    return client;
  }

  wire(index = 0) {
    return new Wire(this.urls[index], this.admin);
  }

  async createBucket(Bucket) {
    await this.sdk().createBucket({ Bucket });
    return Bucket;
  }

  /** Creates the bucket if needed, and replaces its settings with this TOML. */
  async setBucket(Bucket, settings) {
    await this.cli.run("bucket", "set", Bucket, await this.cli.file(settings));
    return Bucket;
  }
}
