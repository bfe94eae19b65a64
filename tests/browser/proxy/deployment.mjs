// The system under test: client -> link -> nginx or Caddy -> one node or three.
//
// Nodes never advertise the ports that they listen on, so a client has no way around the link.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { fileURLToPath } from "node:url";

import { launchChromium } from "../../harness/browsers.mjs";
import { Cli } from "../../harness/cli.mjs";
import { StorageNode, startCluster } from "../../harness/cluster.mjs";
import { Link } from "../../harness/link.mjs";
import { startNginx } from "../../harness/nginx.mjs";
import { freePort } from "../../harness/ports.mjs";
import { binary } from "../../harness/settings.mjs";
import { proxyPass } from "./configurations.mjs";
import { assertNoErrors } from "./expectations.mjs";
import { installPageApi } from "./page-api.mjs";

export const BUCKET = "photos";
const PACKAGE = fileURLToPath(new URL("../../../client-wasm/js/dist", import.meta.url));

export const sha256 = (bytes) => createHash("sha256").update(bytes).digest("hex");

/** An `advertise` setting: stands in for a private address that clients cannot reach. */
export const closedPort = async () => `http://127.0.0.1:${await freePort()}`;

/** Scenarios share only the browser. `isCluster` gives each of them three nodes, instead of only those that ask. */
export async function shareBrowser(scope, isCluster = false) {
  const browser = await launchChromium(scope);
  return () => ({ browser, isCluster });
}

/** `advertise` returns one node's advertised URL; the default is the public one, `url`. */
export async function deploy(test, { start = startNginx, proxy = proxyPass(), prefix = "", advertise, isCluster = test.isCluster } = {}) {
  const { scope, browser } = test;
  const port = await freePort();
  const link = await Link.open(scope, port);
  const url = link.url + prefix;
  const flags = async () => [`--client-advertise=${advertise ? await advertise() : url}`];
  const nodes = isCluster
    ? await startCluster(scope, binary, async () => ["--registry-dir=registry", ...(await flags())])
    : [await StorageNode.create(scope, "node", await flags())];
  if (!isCluster) await nodes[0].start(binary);
  const server = await start(scope, PACKAGE, await proxy(nodes, port));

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
