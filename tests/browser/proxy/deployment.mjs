// The system under test: client -> link -> nginx or Caddy -> three nodes.
//
// Nodes never advertise the ports that they listen on, so a client has no way around the link.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";

import { Cli } from "../harness/cli.mjs";
import { startCluster } from "../harness/cluster.mjs";
import { Link } from "../harness/link.mjs";
import { startNginx } from "../harness/nginx.mjs";
import { freePort } from "../harness/ports.mjs";
import { proxyPass } from "./configurations.mjs";
import { assertNoErrors } from "./expectations.mjs";
import { installPageApi } from "./page-api.mjs";

export const BUCKET = "photos";

export const sha256 = (bytes) => createHash("sha256").update(bytes).digest("hex");

/** An `advertise` setting: stands in for a private address that clients cannot reach. */
export const closedPort = async () => `http://127.0.0.1:${await freePort()}`;

/** `advertise` returns one node's advertised URL; the default is the public one, `url`. */
export async function deploy(test, { start = startNginx, proxy = proxyPass(), prefix = "", advertise } = {}) {
  const { scope, binary, browser, packageFolder } = test;
  const port = await freePort();
  const link = await Link.open(scope, port);
  const url = link.url + prefix;
  const flags = async () => ["--registry-dir=registry", `--client-advertise=${advertise ? await advertise() : url}`];
  const nodes = await startCluster(scope, binary, flags);
  const server = await start(scope, packageFolder, await proxy(nodes, port));

  async function visit(address) {
    const page = await browser.newPage();
    scope.defer(() => page.close());
    await page.goto(address);
    return page;
  }

  /** Opens a page with the globals of page-api.mjs. It is cross-origin unless `sameOrigin` is set. */
  async function openApp({ sameOrigin = false, ...options } = {}) {
    const page = await visit(`${sameOrigin ? link.url : server.appOrigin}/app/`);
    await page.evaluate(installPageApi, { bucket: BUCKET, endpoints: url, ...options });
    return page;
  }

  /** Checks results of puts against the first node directly, independently of the client and the proxy. */
  async function assertStored(results) {
    assertNoErrors(results);
    for (const { key, digest } of results) {
      const response = await fetch(`${nodes[0].url}/o/${BUCKET}/${encodeURIComponent(key)}`);
      assert.equal(response.status, 200, `${key}: status ${response.status}`);
      assert.equal(sha256(Buffer.from(await response.arrayBuffer())), digest, `${key} has different bytes`);
    }
  }

  const cli = (...cliFlags) => new Cli(scope, binary, url, cliFlags);
  return { url, link, nodes, nginx: server, visit, openApp, cli, assertStored };
}
