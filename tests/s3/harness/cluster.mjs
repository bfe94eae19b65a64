// The system under test: three secured nodes, an admin key, and clients that use it.

import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { S3 } from "@aws-sdk/client-s3";

import { Cli } from "../../browser/harness/cli.mjs";
import { StorageNode } from "../../browser/harness/cluster.mjs";
import { Scope } from "../../browser/harness/scope.mjs";
import { REGION, Wire } from "./wire.mjs";

export const DOMAIN = "s3.test";

export class Cluster {
  nodes = [];

  /** The cluster ends with the test `t`. */
  static async start(t, binary, { tls = false } = {}) {
    const cluster = new Cluster(scopeOf(t), binary);
    await cluster.#start(tls);
    return cluster;
  }

  constructor(scope, binary) {
    this.scope = scope;
    this.binary = binary;
  }

  async #start(tls) {
    await this.run(this.binary, "init", "init");
    await this.configure("");
    const flags = ["--config=node.toml", "--registry-dir=registry", "--secrets-file=init/secrets.toml", `--s3-domains=${DOMAIN}`];
    if (tls) flags.push("--tls-cert=init/cert.pem", "--tls-key=init/key.pem");
    for (const number of [1, 2, 3]) this.nodes.push(await StorageNode.create(this.scope, `node-${number}`, flags));
    for (const node of this.nodes) node.spawn(this.binary);
    this.urls = this.nodes.map(({ address }) => `${tls ? "https" : "http"}://${address}`);
    this.cli = new Cli(this.scope, this.binary, this.urls.join(), ["--token-file=init/admin.key", "--ca=init/ca.pem"]);
    await this.cli.untilHealthy();
    this.admin = await this.createKey("admin", "--role=admin");
  }

  /** Settings in TOML, for the nodes' next start. */
  configure(text) {
    return writeFile(this.path("node.toml"), text);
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

/** A scope that ends with the test `t`. */
export function scopeOf(t) {
  const scope = new Scope();
  t.after(() => scope.close());
  return scope;
}
