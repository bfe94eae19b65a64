// The recipes in docs/deploy must stream tus's requests, and tell the node the address that the client has used.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { DefaultHttpStack } from "tus-js-client";

import { caddyRecipe, recipe } from "../browser/proxy/configurations.mjs";
import { startCaddy } from "../harness/caddy.mjs";
import { startHaproxy } from "../harness/haproxy.mjs";
import { startNginx } from "../harness/nginx.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { MIB } from "../harness/server.mjs";
import { until, untilServing } from "../harness/wait.mjs";
import { resume, upload } from "./harness/clients.mjs";
import { Deployment } from "./harness/deployment.mjs";
import { answers } from "./harness/sender.mjs";

/** A long request ends a part this often. */
const PART_BYTES = 8 * MIB;
const PREFIX = "/storage";
/** tus-js-client's default. */
const RETRY_DELAYS = [0, 1000, 3000, 5000];

test("tus behind proxies", async (t) => {
  const deployment = await Deployment.start(t, { nodes: 3 });
  const key = (name) => readFile(join(deployment.scope.folder, "keys", name), "utf8");
  const haproxy = await startHaproxy(Scope.of(t), deployment.nodes, (await key("cert.pem")) + (await key("key.pem")));
  const proxies = {
    nginx: await startRecipe(t, startNginx, (port) => recipe("http")(deployment.nodes, port)),
    caddy: await startRecipe(t, startCaddy, (port) => caddyRecipe(deployment.nodes, port)),
    haproxy: haproxy.cleartextUrl,
  };

  for (const [name, origin] of Object.entries(proxies)) {
    for (const prefix of ["", PREFIX]) {
      const sender = deployment.user(name, { url: origin + prefix });
      await t.test(`${name} at ${prefix}/ passes every request`, () => everyRequest(deployment, sender, `a//b ü${prefix}`));
    }
    const sender = deployment.user(name, { url: origin + PREFIX });
    await t.test(`${name} streams a request, which is cut and resumed`, () => cutRequest(deployment, sender));
  }

  await t.test("an upload's URL keeps the proxy's https", async () => {
    const sender = deployment.user("secure", { url: haproxy.url + PREFIX });
    const { location } = await upload(sender, "file", Buffer.from("meow"), { httpStack: new DefaultHttpStack({ ca: await key("ca.pem") }) });
    assert(location.startsWith(`${sender.endpoint}/`), location);
    await deployment.assertStored(sender, "file", "meow");
  });

  await t.test("behind each proxy, an upload outlives the node that it began at", async () => {
    const bytes = randomBytes(3 * MIB);
    const doomed = deployment.nodes[2];
    const direct = deployment.user("ann", { url: doomed.url });
    const locations = {};
    for (const name of Object.keys(proxies)) locations[name] = await direct.create(name, bytes.length, { body: bytes.subarray(0, MIB + 1) });
    await doomed.stop("SIGKILL");
    for (const [name, origin] of Object.entries(proxies)) {
      const sender = direct.with({ url: origin + PREFIX });
      await resume(sender, sender.own(locations[name]), bytes, { chunkSize: 300_007, retryDelays: RETRY_DELAYS });
      await deployment.assertStored(sender, name, bytes);
    }
  });
});

/** Resolves to the proxy's origin. `configure` is a function of its port. */
async function startRecipe(t, start, configure) {
  const scope = Scope.of(t);
  const port = await freePort();
  const origin = `http://127.0.0.1:${port}`;
  await start(scope, scope.folder, await configure(port));
  await untilServing({ name: "the proxy" }, `${origin}/readyz`);
  return origin;
}

async function everyRequest(deployment, sender, fileName) {
  await answers(sender.send("OPTIONS", sender.endpoint), 204);
  const bytes = randomBytes(3 * MIB);
  const { location } = await upload(sender, fileName, bytes, { chunkSize: MIB + 7, uploadDataDuringCreation: true });
  assert(location.startsWith(`${sender.endpoint}/`), location);
  assert.equal(await sender.offset(location), bytes.length);
  await deployment.assertStored(sender, fileName, bytes);

  await answers(sender.post(fileName, 4), 409);
  await answers(sender.send("DELETE", await sender.create(`${fileName} ended`, 4)), 204);
  await upload(sender, `${fileName} empty`, Buffer.alloc(0));
  await deployment.assertStored(sender, `${fileName} empty`, "");
}

async function cutRequest(deployment, sender) {
  const bytes = randomBytes(PART_BYTES + 4 * MIB);
  const location = await sender.create("cut", bytes.length);
  const request = await sender.beginPatch(location, 0, bytes.length);
  await request.write(bytes.subarray(0, PART_BYTES + 2 * MIB + 3));
  await sender.untilOffset(location, PART_BYTES);
  request.cut();
  await until("the bytes before the cut are stored", async () => (await sender.offset(location)) > PART_BYTES);
  await resume(sender, location, bytes);
  await deployment.assertStored(sender, "cut", bytes);
}
