// Three secured nodes behind an nginx with default buffering and timeouts, and pages that use them.

import assert from "node:assert/strict";
import { createHmac, randomBytes } from "node:crypto";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { Store } from "../../../client-wasm/js/dist/inline.js";
import { Cli } from "../harness/cli.mjs";
import { StorageNode } from "../harness/cluster.mjs";
import { startNginx } from "../harness/nginx.mjs";
import { freePort } from "../harness/ports.mjs";
import { proxyPass } from "../proxy/configurations.mjs";

export const PACKAGE = new URL("../../../client-wasm/js/dist", import.meta.url);

export async function deploy(scope, binary) {
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  assert.equal(await scope.spawn("init", binary, ["init", "--no-tls", "keys"]).exited, 0);
  const flags = ["--registry-dir=registry", "--secrets-file=keys/secrets.toml", `--client-advertise=${url}`];
  const nodes = await Promise.all([1, 2, 3].map((number) => StorageNode.create(scope, `node-${number}`, flags)));
  await Promise.all(nodes.map((node) => node.start(binary)));
  // The header tells a test which node to kill.
  await startNginx(scope, fileURLToPath(PACKAGE), proxyPass("add_header x-upstream $upstream_addr;")(nodes, port));

  const cli = new Cli(scope, binary, nodes[0].url, ["--token-file=keys/admin.key"]);
  await cli.untilHealthy();
  const [secret, iss] = [randomBytes(32).toString("hex"), `${url}/issuer`];
  await cli.run("issuer", "set", "--url", iss, "--audience", "app", "--secret-file", await cli.file(secret));
  const adminKey = (await readFile(join(scope.folder, "keys/admin.key"), "utf8")).trim();

  return {
    url,
    nodes,
    adminKey,
    /** Bypasses nginx. */
    admin: (bucket) => new Store({ bucket, endpoints: nodes.map((node) => node.url), endpointsOnly: true, token: adminKey }),
    userToken(seconds, claims = {}) {
      const parts = [{ alg: "HS256" }, { iss, aud: "app", sub: "ann", exp: Math.ceil(Date.now() / 1000) + seconds, ...claims }];
      const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
      return `${signed}.${createHmac("sha256", secret).update(signed).digest("base64url")}`;
    },
    /** Loads a blank app with the globals `store`, `newStore`, `follow`, `watches` and `streams`. */
    async load(page, bucket) {
      await page.goto(`${url}/app/`);
      await page.evaluate(installGlobals, { bucket, token: adminKey });
    },
  };
}

async function installGlobals(defaults) {
  const holdfast = await import(`${location.origin}/app/dist/index.js`);
  const [streams, watches, send] = [[], [], fetch];
  const newStore = (options) => new holdfast.Store({ ...defaults, ...options });
  Object.assign(globalThis, {
    streams,
    watches,
    newStore,
    store: newStore(),
    follow(watch) {
      watch.subscribe(() => undefined);
      watches.push(watch);
    },
    async fetch(url, init) {
      const response = await send(url, init);
      if (String(url).endsWith("/Watch")) streams.push(response.headers.get("x-upstream")?.split(", ").at(-1));
      return response;
    },
  });
}
