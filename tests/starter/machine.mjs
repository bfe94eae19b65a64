// A throwaway copy of this machine for docs/production.md, with its own network, processes and system folders. Needs root.
// Its only network is loopback. It plays the server, the reader's computer, the CA and the identity provider.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer, get } from "node:https";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";

import { binary } from "../harness/settings.mjs";
import { until, within } from "../harness/wait.mjs";
import { providerListener } from "./provider.mjs";

const INSIDE = "IN_THROWAWAY_MACHINE";
const SCRIPT_TIMEOUT_MS = 300_000;
const CA_ADDRESS = "127.0.0.1:14000";
const CA_ADMIN_ADDRESS = "127.0.0.1:15000";
const DNS_ADDRESS = "127.0.0.1:8053";
const DNS_ADMIN_ADDRESS = "127.0.0.1:8055";
/** The node takes port 443 of every IPv4 address, which leaves IPv6 to the provider. */
export const PROVIDER_ADDRESS = "::1";

/** The folder that was prepared outside. Undefined until `runInside` has started this script again. */
export const preparedFolder = process.env[INSIDE];

const run = (program, ...args) => execFileSync(program, args, { stdio: "pipe" });

/** Runs this script again as the first process of new namespaces, whose end kills all others. Returns its exit code. */
export function runInside(folder) {
  assert.equal(process.getuid(), 0, "this test installs a package and switches users in namespaces of its own, and needs root");
  const namespaces = ["--net", "--mount", "--pid", "--mount-proc", "--kill-child"];
  const env = { ...process.env, [INSIDE]: folder, PATH: `${process.env.PATH}:/usr/sbin` };
  const script = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const { status, error } = spawnSync("unshare", [...namespaces, ...script], { env, stdio: "inherit" });
  assert.ifError(error);
  return status ?? 1;
}

/** Makes the system's folders writable copies, so that nothing is installed on the real machine. */
export function isolate() {
  assert.equal(process.pid, 1, "this must run in the namespaces of runInside");
  run("ip", "link", "set", "lo", "up");
  const layers = join(preparedFolder, "layers");
  mkdirSync(layers);
  run("mount", "-t", "tmpfs", "tmpfs", layers);
  for (const name of ["etc", "usr", "var"]) {
    const upper = join(layers, name);
    const work = `${upper}.work`;
    for (const folder of [upper, work]) mkdirSync(folder);
    run("mount", "-t", "overlay", "overlay", "-o", `lowerdir=/${name},upperdir=${upper},workdir=${work}`, `/${name}`);
  }
  run("mount", "-t", "tmpfs", "tmpfs", "/run");
  writeFileSync("/etc/hosts", "127.0.0.1 localhost\n");
  writeFileSync("/etc/resolv.conf", "nameserver 127.0.0.1\n");
}

export function addName(name, address) {
  appendFileSync("/etc/hosts", `${address} ${name}\n`);
}

/** Starts pebble and the provider, and makes the machine trust both. Returns the file with their CAs. */
export async function startInternet(scope, { issuer, appUrl }) {
  const keys = join(scope.folder, "keys");
  const { hostname } = new URL(issuer);
  run(binary, "init", keys, "--host", hostname);
  const read = (name) => readFileSync(join(keys, name), "utf8");

  addName(hostname, PROVIDER_ADDRESS);
  const provider = createServer({ cert: read("cert.pem"), key: read("key.pem") }, providerListener({ issuer, appUrl }));
  await once(provider.listen(443, PROVIDER_ADDRESS), "listening");
  scope.defer(() => provider.close().closeAllConnections());

  const roots = read("ca.pem") + (await startCa(scope, read("ca.pem")));
  appendFileSync("/etc/ssl/certs/ca-certificates.crt", roots);
  writeFileSync("/etc/test-roots.pem", roots);
  writeFileSync("/etc/test-units.env", `HOLDFAST_ACME_DIRECTORY=https://${CA_ADDRESS}/dir\nHOLDFAST_OUTBOUND_CA=/etc/test-roots.pem\n`);
  return "/etc/test-roots.pem";
}

/** Resolves to pebble's root certificate. Its own DNS server answers every name with 127.0.0.1. */
async function startCa(scope, ca) {
  const onlyDns = ["-defaultIPv6=", "-http01=", "-https01=", "-tlsalpn01="];
  scope.spawn("dns", "pebble-challtestsrv", [`-dns01=${DNS_ADDRESS}`, `-management=${DNS_ADMIN_ADDRESS}`, ...onlyDns]);
  await until("the DNS server listens", () => fetch(`http://${DNS_ADMIN_ADDRESS}`).catch(() => false));
  const pebble = {
    listenAddress: CA_ADDRESS,
    managementListenAddress: CA_ADMIN_ADDRESS,
    certificate: "keys/cert.pem",
    privateKey: "keys/key.pem",
    tlsPort: 443,
  };
  writeFileSync(join(scope.folder, "pebble.json"), JSON.stringify({ pebble }));
  scope.spawn("pebble", "pebble", ["-config=pebble.json", `-dnsserver=${DNS_ADDRESS}`], { PEBBLE_VA_NOSLEEP: "1", PEBBLE_WFE_NONCEREJECT: "0" });

  let root;
  await until("pebble serves its root", async () => {
    const request = get(`https://${CA_ADMIN_ADDRESS}/roots/0`, { ca, agent: false });
    root = await once(request, "response").then(([response]) => text(response), () => undefined);
    return root;
  });
  return root;
}

/** Writes `systemctl`, and an `scp` for which the server's files are local. Returns their folder. */
export function writeStandIns(scope, { server, serverHome }) {
  const folder = join(scope.folder, "bin");
  const scripts = {
    systemctl: `exec "${process.execPath}" "${fileURLToPath(new URL("systemctl.mjs", import.meta.url))}" "$@"`,
    scp: `set -- "\${@/#${server}:\\//\\/}"; exec cp -p "\${@/#${server}:/"${serverHome}/"}"`,
  };
  mkdirSync(folder);
  for (const [name, script] of Object.entries(scripts)) writeFileSync(join(folder, name), `#!/bin/bash\n${script}\n`, { mode: 0o755 });
  return folder;
}

/** A terminal, which keeps its exported variables and its working folder from one script to the next. */
export class Terminal {
  #scope;
  #variables;
  #stateFile;

  constructor(scope, { home, variables }) {
    this.#scope = scope;
    this.home = home;
    this.#variables = { ...variables, HOME: home };
    this.#stateFile = join(home, ".terminal");
    mkdirSync(dirname(this.#stateFile), { recursive: true });
    writeFileSync(this.#stateFile, "cd\n");
  }

  /** Runs a script of which every command must succeed, and resolves to its output. */
  async run(script) {
    const save = `{ export -p; printf 'cd %q\\n' "$PWD"; } > "${this.#stateFile}"`;
    const args = ["-euo", "pipefail", "-c", `exec 2>&1; . "${this.#stateFile}"\n${script}\n${save}`];
    const program = this.#scope.spawn(script, "bash", args, this.#variables);
    assert.equal(await within(SCRIPT_TIMEOUT_MS, script, program.exited), 0, `${script}\n${program.stdout}`);
    return program.stdout;
  }
}
