// The development store: one node on loopback, without authentication.

import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { createServer } from "node:net";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

import { launch } from "./launch.mjs";

/** @typedef {{ port: number, dataDir: string }} Options */

const HOST = "127.0.0.1";
const READY_POLL_MS = 50;
/** A start normally takes under a second. Recovery can take any time, so there is a notice and no timeout. */
const SLOW_START_MS = 10_000;

export const USAGE = `Usage: npx holdfast-server [OPTIONS]    Start a local store for development
       npx holdfast-server <COMMAND>    Run a command of the holdfast program

Options:
      --port <PORT>        Port on ${HOST}; 0 picks a free one [default: 7070]
      --data-dir <FOLDER>  Data folder [default: .holdfast]`;

/** An invalid command line. */
export class UsageError extends Error {}

/**
 * @param {string[]} args
 * @returns {Options}
 */
export function parseOptions(args) {
  let parsed;
  try {
    parsed = parseArgs({ args, options: { port: { type: "string" }, "data-dir": { type: "string" } } });
  } catch (error) {
    throw new UsageError(`${/** @type {Error} */ (error).message}\nFor more settings, use the command \`serve\`.`);
  }
  const { port = "7070", "data-dir": dataDir = ".holdfast" } = parsed.values;
  if (!/^\d+$/.test(port) || Number(port) > 65_535) {
    throw new UsageError(`--port must be a number from 0 to 65535, not "${port}"`);
  }
  if (dataDir === "") throw new UsageError("--data-dir must not be empty");
  return { port: Number(port), dataDir: resolve(dataDir) };
}

/**
 * Starts the store, and prints how to use it once it is ready.
 * @param {string} binary
 * @param {Options} options
 */
export async function startLocalStore(binary, { port, dataDir }) {
  const address = `${HOST}:${await availablePort(port)}`;
  // An existing folder may hold files that the user tracks.
  const isNew = mkdirSync(dataDir, { recursive: true }) !== undefined;
  if (isNew) writeFileSync(join(dataDir, ".gitignore"), "*\n");

  const args = ["serve", "--data-dir", dataDir, "--client-listen", address, "--peer-listen", `${HOST}:0`];
  const server = await launch(binary, args, environment());
  // The server ignores SIGHUP, but a development store should end with its terminal.
  process.once("SIGHUP", () => server.kill("SIGTERM"));

  const endpoint = `http://${address}`;
  const notice = setTimeout(() => console.error(`Still waiting for ${endpoint}/readyz`), SLOW_START_MS);
  while (!(await isReady(endpoint))) await sleep(READY_POLL_MS);
  clearTimeout(notice);
  console.log(banner(endpoint, dataDir));
}

/**
 * Checks the port first: otherwise another store on it could answer the readiness probe.
 * @param {number} port 0 for any.
 */
export async function availablePort(port) {
  const probe = createServer((socket) => socket.destroy()).listen(port, HOST);
  try {
    await once(probe, "listening");
  } catch (cause) {
    const { code } = /** @type {NodeJS.ErrnoException} */ (cause);
    const problem = code === "EADDRINUSE" ? "is already in use" : `cannot be opened (${code})`;
    throw new Error(`port ${port} ${problem}; choose another with --port`, { cause });
  }
  const address = /** @type {import("node:net").AddressInfo} */ (probe.address());
  await once(probe.close(), "close");
  return address.port;
}

/** Drops inherited settings: with HOLDFAST_ETCD, for example, this node would join a real cluster. */
function environment() {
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
