// Three secured nodes behind an nginx with default buffering and timeouts, and pages that use them.

import { fileURLToPath } from "node:url";

import { Store } from "../../../client-wasm/js/dist/inline.js";
import { launchChromium } from "../../harness/browsers.mjs";
import { createSecrets } from "../../harness/cluster.mjs";
import { Issuer } from "../../harness/issuer.mjs";
import { startNginx } from "../../harness/nginx.mjs";
import { freePort } from "../../harness/ports.mjs";
import { startServers } from "../../harness/server.mjs";
import { proxyPass } from "../proxy/configurations.mjs";

export const PACKAGE = new URL("../../../client-wasm/js/dist", import.meta.url);

/** Each scenario gets its own bucket, and a blank app with the globals `store`, `newStore`, `follow`, `watches` and `streams`. */
export async function deploy(scope, launch = launchChromium) {
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const [secrets, issuer] = [await createSecrets(scope), new Issuer()];
  const nodes = await startServers(scope, 3, { secrets, flags: ["--registry-dir=registry", `--client-advertise=${url}`] });
  await issuer.register(nodes[0].cli);
  const [{ adminKey }, endpoints] = [secrets, nodes.map((node) => node.url)];
  // The header tells a test which node to kill.
  await startNginx(scope, fileURLToPath(PACKAGE), proxyPass("add_header x-upstream $upstream_addr;")(nodes, port));
  const page = await (await launch(scope)).newPage();

  return async ({ name: bucket }) => {
    await page.goto(`${url}/app/`);
    await page.evaluate(installGlobals, { bucket, token: adminKey });
    return {
      url,
      nodes,
      adminKey,
      page,
      /** Bypasses nginx. */
      admin: new Store({ bucket, endpoints, endpointsOnly: true, token: adminKey }),
      userToken: (seconds, claims) => issuer.token("ann", { exp: Math.ceil(Date.now() / 1000) + seconds, ...claims }),
    };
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
