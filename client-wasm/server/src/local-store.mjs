// The development store: one node on loopback.

import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { createServer } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { launch } from "./launch.mjs";
import { HOST } from "./options.mjs";
import { wasUsedWithRules } from "./secrets.mjs";

/** @import { AddressInfo, Server } from "node:net" */
/** @import { Options } from "./options.mjs" */

const READY_POLL_MS = 50;
/** A start normally takes under a second. Recovery can take any time, so there is a notice and no timeout. */
const SLOW_START_MS = 10_000;
/** An open node sends webhooks only to listed hosts. With `--rules`, the admin key may name any host, as in production. */
const HOOK_HOSTS = "localhost,127.0.0.1,[::1]";

/**
 * Starts a store without authentication, and prints how to use it once it is ready.
 * @param {string} binary
 * @param {Options} options
 */
export async function startLocalStore(binary, { port, dataDir, dropsRules }) {
  const isSecured = wasUsedWithRules(dataDir);
  if (isSecured && !dropsRules) {
    throw new Error(
      `${dataDir} was last used with --rules. Give --rules again, or --no-rules to make all its objects public`,
    );
  }
  const freePort = await availablePort(port);
  createDataFolder(dataDir);
  const settings = ["--hook-hosts", HOOK_HOSTS, ...(isSecured ? ["--accept-secrets-change"] : [])];
  const { endpoint } = await startNode(binary, freePort, dataDir, settings);
  console.log(banner(endpoint, dataDir));
}

/** @param {string} dataDir */
export function createDataFolder(dataDir) {
  // An existing folder may hold files that the user tracks.
  const isNew = mkdirSync(dataDir, { recursive: true, mode: 0o700 }) !== undefined;
  if (isNew) writeFileSync(join(dataDir, ".gitignore"), "*\n");
}

/**
 * Resolves once the node is ready. This process ends with it.
 * @param {string} binary
 * @param {number} port From `availablePort`.
 * @param {string} dataDir
 * @param {string[]} settings More flags of `serve`.
 */
export async function startNode(binary, port, dataDir, settings) {
  const address = `${HOST}:${port}`;
  const args = ["serve", "--data-dir", dataDir, "--client-listen", address, "--peer-listen", `${HOST}:0`, ...settings];
  const server = await launch(binary, args, environment());
  // The server ignores SIGHUP, but a development store should end with its terminal.
  process.once("SIGHUP", () => server.kill("SIGTERM"));

  const endpoint = `http://${address}`;
  const notice = setTimeout(() => console.error(`Still waiting for ${endpoint}/readyz`), SLOW_START_MS);
  while (!(await isReady(endpoint))) await sleep(READY_POLL_MS);
  clearTimeout(notice);
  return { server, endpoint };
}

/**
 * Checks the port first: otherwise another store on it could answer the readiness probe.
 * @param {number} port 0 for any.
 */
export async function availablePort(port) {
  const probe = createServer((socket) => socket.destroy());
  const found = await listen(probe, port, "--port");
  await once(probe.close(), "close");
  return found;
}

/**
 * Listens on loopback, and resolves to the port.
 * @param {Server} server
 * @param {number} port 0 for any.
 * @param {string} option The option that chooses another port.
 */
export async function listen(server, port, option) {
  try {
    await once(server.listen(port, HOST), "listening");
  } catch (cause) {
    const { code } = /** @type {NodeJS.ErrnoException} */ (cause);
    const problem = code === "EADDRINUSE" ? "is already in use" : `cannot be opened (${code})`;
    throw new Error(`port ${port} ${problem}; choose another with ${option}`, { cause });
  }
  return /** @type {AddressInfo} */ (server.address()).port;
}

/** Drops inherited settings: with HOLDFAST_ETCD, for example, this node would join a real cluster. */
export function environment() {
  const others = Object.entries(process.env).filter(([name]) => !name.startsWith("HOLDFAST_"));
  return { ...Object.fromEntries(others), HOLDFAST_LOG: process.env.HOLDFAST_LOG ?? "warn" };
}

/**
 * @param {string} endpoint
 * @returns {Promise<boolean>}
 */
function isReady(endpoint) {
  return new Promise((answer) => {
    const request = get(`${endpoint}/readyz`, { agent: false }, (reply) => answer(reply.resume().statusCode === 200));
    request.on("error", () => answer(false));
  });
}

/**
 * @param {string} endpoint
 * @param {string} dataDir
 */
function banner(endpoint, dataDir) {
  return `Holdfast is ready. It listens on loopback only and has no authentication.

  Console  ${endpoint}/
  Data     ${dataDir}

Paste this into your app, or into a .mjs file for Node.js:

    import { Store } from "holdfast";

    const store = new Store({ bucket: "demo", endpoints: "${endpoint}" });
    await store.put("hello.txt", "Hello, Holdfast!");
    const response = await store.get("hello.txt");
    console.log(await response.text());

Press Ctrl-C to stop.`;
}
