// Three secured nodes with a private and a public bucket, a load balancer that counts, and pages that use the package.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { createRequire } from "node:module";

import { Store } from "../../../client-wasm/js/dist/inline.js";
import { launchChromium } from "../../harness/browsers.mjs";
import { createSecrets } from "../../harness/cluster.mjs";
import { Issuer } from "../../harness/issuer.mjs";
import { startServers } from "../../harness/server.mjs";
import { serve } from "../serve.mjs";

export const require = createRequire(new URL("../../../client-wasm/js/package.json", import.meta.url));
export const sharp = require("sharp");

export async function deploy(scope) {
  const [secrets, issuer] = [await createSecrets(scope), new Issuer()];
  const nodes = await startServers(scope, 3, { secrets });
  await issuer.register(nodes[0].cli);
  const [{ adminKey }, endpoints] = [secrets, nodes.map((node) => node.url)];
  const browser = await launchChromium(scope);
  const { buckets } = new Store({ bucket: "photos", endpoints, token: adminKey });
  await buckets.create("photos", { allow: [{ prefix: "users/{sub}/", verbs: ["read", "list", "create", "replace", "delete", "share"] }] });
  await buckets.create("drive", {
    grants: { email: { claim: "email", verified: "email_verified" }, groups: ["teams"] },
    allow: [{ prefix: "users/{sub}/", verbs: ["read", "list", "create", "replace", "delete", "share", "grant"] }],
  });
  await buckets.create("team", { trash: "1d", allow: [{ prefix: "", verbs: ["read", "list", "create", "replace", "delete", "share", "history"] }] });
  await buckets.create("public", { publicRead: true, imageSizes: [100, "60x30"] });
  /** The options of a Store for this user. */
  const optionsOf = (user) => ({ bucket: "photos", endpoints, token: issuer.token(user) });
  const cluster = { nodes, endpoints, issuer, adminKey, optionsOf, store: (user, more) => new Store({ ...optionsOf(user), ...more }) };
  return () => ({ browser, cluster });
}

/** Sends each request to the next node, and lists the paths in `requests`. */
export async function startBalancer(scope, endpoints) {
  const requests = [];
  const server = createServer((incoming, response) => {
    const node = endpoints[requests.push(incoming.url) % endpoints.length];
    const onResponse = (reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers));
    incoming.pipe(request(node + incoming.url, { method: incoming.method, headers: incoming.headers }, onResponse).on("error", () => response.destroy()));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  scope.defer(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${server.address().port}`, requests };
}

/** A blank page with a cache of its own. The package is at /dist/, and `more` answers other paths. */
export async function openPage({ scope, browser }, more) {
  const [app, context] = await Promise.all([serve(more), browser.newContext()]);
  scope.defer(app.close);
  scope.defer(() => context.close());
  const page = await context.newPage();
  await page.goto(app.url);
  return page;
}

/** A JPEG of 320 × 240 pixels, whose colour depends on `seed`. */
export function photo(seed = 0) {
  return sharp({ create: { width: 320, height: 240, channels: 3, background: { r: seed % 256, g: 255 - (seed % 256), b: 90 } } }).jpeg().toBuffer();
}

export async function statusOf(url, init) {
  const response = await fetch(url, init);
  await response.arrayBuffer();
  return response.status;
}

/** Such as `jpeg 100x75`. */
export async function pictureAt(url, init) {
  const response = await fetch(url, init);
  const bytes = Buffer.from(await response.arrayBuffer());
  assert.equal(response.status, 200, `${url}: ${bytes}`);
  const { format, width, height } = await sharp(bytes).metadata();
  return `${format} ${width}x${height}`;
}

/** `url` with these parameters set, or removed where they are null. */
export function edited(url, parameters) {
  const result = new URL(url);
  for (const [name, value] of Object.entries(parameters)) {
    if (value === null) result.searchParams.delete(name);
    else result.searchParams.set(name, value);
  }
  return result.href;
}

export async function assertRefused(url, init) {
  const status = await statusOf(url, init);
  assert([401, 403].includes(status), `${url} gave status ${status}`);
}
