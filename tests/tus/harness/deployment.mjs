// The system under test: secured nodes, an issuer, and a bucket in which each user has a folder.

import assert from "node:assert/strict";

import { createSecrets } from "../../harness/cluster.mjs";
import { Issuer } from "../../harness/issuer.mjs";
import { Scope } from "../../harness/scope.mjs";
import { Server, startServers, USER_RULES } from "../../harness/server.mjs";
import { digest } from "../../s3/harness/wire.mjs";
import { Sender } from "./sender.mjs";

export const BUCKET = "photos";

export class Deployment {
  issuer = new Issuer();

  /** The nodes end with the test `t`. */
  static async start(t, { nodes = 1, flags = [] } = {}) {
    const deployment = new Deployment(Scope.of(t));
    const secrets = await createSecrets(deployment.scope);
    deployment.adminKey = secrets.adminKey;
    deployment.nodes =
      nodes === 1
        ? [await Server.start(deployment.scope, "node", { secrets, flags })]
        : await startServers(deployment.scope, nodes, { secrets, flags: ["--registry-dir=registry", ...flags] });
    await deployment.issuer.register(deployment.cli);
    await deployment.setBucket(BUCKET, USER_RULES);
    return deployment;
  }

  constructor(scope) {
    this.scope = scope;
  }

  /** The node that the test's own checks go to, and that no test stops. */
  get node() {
    return this.nodes[0];
  }

  get cli() {
    return this.node.cli;
  }

  /** Creates the bucket if needed, and replaces its settings with this TOML. */
  async setBucket(bucket, settings) {
    await this.cli.run("bucket", "set", bucket, await this.cli.file(settings));
  }

  /** A user who uploads to their own folder. */
  user(name, { bucket = BUCKET, url = this.node.url } = {}) {
    return new Sender({ url, token: this.issuer.token(name), bucket, folder: `users/${name}/` });
  }

  /** Asserts that a sender's file is an object with these bytes, and resolves to the response that read it. */
  async assertStored(sender, fileName, bytes) {
    const name = sender.objectOf(fileName);
    const response = await this.node.object("GET", name);
    assert.equal(response.status, 200, `GET ${name}: ${response.text.slice(0, 200)}`);
    assert.equal(response.bytes.length, Buffer.byteLength(bytes), `the size of ${name}`);
    assert.equal(digest("sha256", response.bytes), digest("sha256", bytes), `the bytes of ${name}`);
    return response;
  }

  async assertAbsent(sender, fileName) {
    const name = sender.objectOf(fileName);
    const { status } = await this.node.object("HEAD", name);
    assert.equal(status, 404, `HEAD ${name}`);
  }
}
