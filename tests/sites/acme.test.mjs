// The CA is pebble, which validates each challenge. Its own DNS server answers every name with 127.0.0.1.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { get } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { describe, test } from "node:test";

import { Cli } from "../harness/cli.mjs";
import { createSecrets } from "../harness/cluster.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { bearer } from "../harness/secured-node.mjs";
import { Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { build, pageOf, release } from "./sites.mjs";

const DOMAINS = ["example.test", "www.example.test"];
const BLOCKED = "blocked.test";

/** Resolves to the body of the first 200 whose certificate `ca` has issued for `host`. */
async function untilAnswered(address, path, ca, host = "localhost", headers = {}) {
  let response;
  await until(`${host} serves ${path}`, async () => {
    response = await new Promise((resolve) => get(`https://${address}${path}`, { ca, agent: false, headers: { host, ...headers } }, resolve).on("error", resolve));
    return response.statusCode === 200;
  });
  return text(response);
}

async function startCa(scope, tlsPort) {
  const [listenAddress, managementListenAddress, dns, dnsAdmin] = await Promise.all([0, 1, 2, 3].map(async () => `127.0.0.1:${await freePort()}`));
  scope.spawn("dns", "pebble-challtestsrv", [`-dns01=${dns}`, `-management=${dnsAdmin}`, "-defaultIPv6=", "-http01=", "-https01=", "-tlsalpn01="]);
  await until("the DNS server listens", () => fetch(`http://${dnsAdmin}`).catch(() => false));
  const pebble = { listenAddress, managementListenAddress, certificate: "keys/cert.pem", privateKey: "keys/key.pem", tlsPort, domainBlocklist: [BLOCKED] };
  writeFileSync(join(scope.folder, "pebble.json"), JSON.stringify({ pebble }));
  const program = scope.spawn("pebble", "pebble", ["-config=pebble.json", `-dnsserver=${dns}`], { PEBBLE_VA_NOSLEEP: "1", PEBBLE_WFE_NONCEREJECT: "0" });
  const ca = readFileSync(join(scope.folder, "keys/ca.pem"));
  await untilAnswered(listenAddress, "/dir", ca);
  return { program, directory: `https://${listenAddress}/dir`, root: await untilAnswered(managementListenAddress, "/roots/0", ca) };
}

describe("ACME covers a site's domains although the CA refuses one, and a restart needs no CA", { concurrency: true }, () => {
  for (const isEncrypted of [false, true]) {
    test(isEncrypted ? "on an encrypted node" : "on a plain node", async (t) => {
      const scope = Scope.of(t);
      const node = await Server.create(scope, "node", { secrets: await createSecrets(scope) });
      const { program, directory, root } = await startCa(scope, node.port);
      node.flags.push("--acme-domain=localhost", `--acme-directory=${directory}`, "--outbound-ca=keys/ca.pem", "--stop-grace-s=0");
      writeFileSync(join(scope.folder, "disk.key"), randomBytes(32).toString("hex"), { mode: 0o600 });
      if (isEncrypted) node.flags.push("--encryption-key-file=disk.key");
      async function assertCovered() {
        for (const domain of DOMAINS) assert.equal(await untilAnswered(node.address, "/", root, domain), pageOf(1));
      }

      node.spawn();
      await untilAnswered(node.address, "/readyz", root);
      const cli = new Cli(scope, binary, `https://localhost:${node.port}`, [node.secrets.cliFlag, `--ca=${await node.cli.file(root)}`, "--endpoints-only"]);
      await cli.run("site", "deploy", build(scope, release(1)), "www", `--domain=${BLOCKED},${DOMAINS}`);
      await node.untilLogged(({ error }) => error?.includes(BLOCKED));
      await until("the certificates are stored", () => node.log().filter(({ message }) => message.includes("a new certificate")).length === 1 + DOMAINS.length);
      await assertCovered();

      const metrics = await untilAnswered(node.address, "/metrics", root, "localhost", bearer(node.secrets.adminKey));
      assert.match(metrics, /^holdfast_site_certificate_expiry_timestamp_seconds\{domain="example.test"\} \d{10}$/m);

      program.kill("SIGKILL");
      await node.stop();
      node.spawn();
      await assertCovered();
    });
  }
});

test("with data-dirs, encryption covers ACME's keys, also those that were stored plain", async (t) => {
  const scope = Scope.of(t);
  await createSecrets(scope);
  const port = await freePort();
  const { program, directory, root } = await startCa(scope, port);
  const flags = [`--client-listen=127.0.0.1:${port}`, "--state-dir=state", "--allow-shared-device", "--acme-domain=localhost", `--acme-directory=${directory}`, "--outbound-ca=keys/ca.pem"];
  async function leavesPlainKey(...more) {
    const node = scope.spawn("node", binary, ["serve", "--stop-grace-s=0", `--peer-listen=127.0.0.1:${await freePort()}`, ...flags, ...more]);
    await untilAnswered(`127.0.0.1:${port}`, "/readyz", root);
    node.kill("SIGTERM");
    await node.exited;
    return spawnSync("grep", ["-r", "PRIVATE KEY", join(scope.folder, "state")]).status === 0;
  }
  assert.equal(await leavesPlainKey("--data-dirs=disk"), true);

  program.kill("SIGKILL");
  spawnSync("sh", ["-c", "rm -r disk; find state -mindepth 1 -maxdepth 1 ! -name acme -exec rm -r {} +"], { cwd: scope.folder });
  writeFileSync(join(scope.folder, "disk.key"), randomBytes(32).toString("hex"), { mode: 0o600 });
  assert.equal(await leavesPlainKey("--data-dirs=disk", "--encryption-key-file=disk.key"), false);
});
