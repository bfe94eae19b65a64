// The port of `redirect-listen`. No test follows its redirects.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { createSecrets } from "../harness/cluster.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { bearer } from "../harness/secured-node.mjs";
import { assertFails, Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { assertRedirects, assertServes } from "./sites.mjs";

const TLS = ["--tls-cert=keys/cert.pem", "--tls-key=keys/key.pem", "--stop-grace-s=0"];

test("redirect-listen", async (t) => {
  const scope = Scope.of(t);
  const secrets = await createSecrets(scope);
  const plain = { port: await freePort() };
  const flag = `--redirect-listen=127.0.0.1:${plain.port}`;
  const node = await Server.create(scope, "node", { secrets, flags: [...TLS, flag] });
  node.spawn();
  await node.untilLogged(({ ready }) => ready);

  await t.test("sends a browser to the same host and path at the client port", async () => {
    await assertRedirects(plain, "/a%20b/?c=d", 301, `https://www.localhost:${node.port}/a%20b/?c=d`);
    await assertRedirects(plain, "//other.test/", 301, `https://www.localhost:${node.port}//other.test/`, { method: "HEAD" });
    await assertRedirects(plain, "/readyz", 301, `https://[::1]:${node.port}/readyz`, { host: "[::1]:80" });
  });

  await t.test("refuses a write, a token and a malformed host", async () => {
    for (const options of [{ method: "PUT", body: "a" }, bearer(secrets.adminKey), { host: "a b" }]) {
      await assertServes(plain, "/o/b/k", 400, "This port only redirects browsers. Use https.\n", options);
    }
  });

  await t.test("stops the start if the address is taken, or the node has no TLS", async () => {
    const second = await Server.create(scope, "second", { secrets, flags: [...TLS, flag] });
    await second.assertRefusesToStart(/cannot listen on .*--redirect-listen/);
    second.flags = [flag];
    await second.assertRefusesToStart(/redirect-listen needs a client port with TLS/);
  });

  await t.test("uses the port of client-advertise", async () => {
    const ports = { "https://localhost": "", "https://localhost:8443/storage": ":8443" };
    for (const [advertised, port] of Object.entries(ports)) {
      await node.stop();
      node.spawn(binary, `--client-advertise=${advertised}`);
      await node.untilLogged(({ ready }) => ready);
      await assertRedirects(plain, "/", 301, `https://www.localhost${port}/`);
    }
  });

  await t.test("is written by init, which needs --acme-domain for it", async () => {
    const alone = scope.spawn("init", binary, ["init", "alone", flag]);
    await alone.exited;
    assertFails(alone, /--acme-domain/, 2);
    const init = scope.spawn("init", binary, ["init", "public", "--acme-domain=store.test", flag]);
    assert.equal(await init.exited, 0, init.stderr);
    const settings = readFileSync(join(scope.folder, "public/node.toml"), "utf8");
    assert(settings.includes(`\nredirect-listen = "127.0.0.1:${plain.port}"\n`), settings);
  });
});
