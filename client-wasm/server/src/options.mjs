// The command lines of the development store and the starter.

import { resolve } from "node:path";
import { parseArgs } from "node:util";

/** @typedef {{ file: string, bucket: string, tokenPort: number }} Rules */
/** @typedef {{ port: number, dataDir: string, rules: Rules | undefined, dropsRules: boolean }} Options */

/** The only address that the development store listens on. */
export const HOST = "127.0.0.1";
const PORT_MAX = 65_535;

export const USAGE = `Usage: npx holdfast-server [OPTIONS]    Start a local store for development
       npx holdfast-server <COMMAND>    Run a command of the holdfast program

Commands for a React app with sign-in:
  create <DIR> [--packages <DIR>]        Write a new app; --packages holds the release's tarballs
  dev [VITE OPTIONS]                     Run the app in this directory, with a local store
  deploy [--dry-run] [--overwrite]       Build it, apply its rules and publish it, as deploy.json says

Options:
      --port <PORT>        Port on ${HOST}; 0 picks a free one [default: 7070]
      --data-dir <DIR>     Data directory [default: .holdfast]
      --rules <FILE>       Enforce and reload a bucket's rules, and give out tokens for any user name
      --bucket <NAME>      The bucket of --rules [default: demo]
      --token-port <PORT>  The token endpoint's port [default: the one after --port]
      --no-rules           Serve a directory that was used with --rules without authentication`;

const OPTIONS = /** @type {const} */ ({
  port: { type: "string" },
  "data-dir": { type: "string" },
  rules: { type: "string" },
  bucket: { type: "string" },
  "token-port": { type: "string" },
  "no-rules": { type: "boolean" },
});

/** An invalid command line. */
export class UsageError extends Error {}

/**
 * @param {string[]} args
 * @returns {Options}
 */
export function parseOptions(args) {
  const values = parseValues(args);
  for (const [name, value] of Object.entries(values)) {
    if (value === "") throw new UsageError(`--${name} must not be empty`);
  }
  const port = parsePort("--port", values.port ?? "7070");
  const store = { port, dataDir: resolve(values["data-dir"] ?? ".holdfast"), dropsRules: values["no-rules"] ?? false };
  if (values.rules === undefined) {
    const needless = ["bucket", "token-port"].find((name) => name in values);
    if (needless) throw new UsageError(`--${needless} needs --rules`);
    return { ...store, rules: undefined };
  }
  if (store.dropsRules) throw new UsageError("--rules and --no-rules exclude each other");
  const tokenPort = parsePort("--token-port", values["token-port"] ?? String(port && port + 1));
  if (port !== 0 && tokenPort === port) throw new UsageError("--token-port must differ from --port");
  return { ...store, rules: { file: values.rules, bucket: values.bucket ?? "demo", tokenPort } };
}

/**
 * Parses the arguments of one of the starter's commands.
 * @template {import("node:util").ParseArgsConfig} T
 * @param {T} config
 */
export function parseCommand(config) {
  try {
    return parseArgs(config);
  } catch (error) {
    throw new UsageError(/** @type {Error} */ (error).message);
  }
}

/** @param {string[]} args */
function parseValues(args) {
  try {
    return parseArgs({ args, options: OPTIONS }).values;
  } catch (error) {
    throw new UsageError(`${/** @type {Error} */ (error).message}\nFor more settings, use the command \`serve\`.`);
  }
}

/** @param {string} option @param {string} text */
function parsePort(option, text) {
  if (!/^\d+$/.test(text) || Number(text) > PORT_MAX) {
    throw new UsageError(`${option} must be a number from 0 to ${PORT_MAX}, not "${text}"`);
  }
  return Number(text);
}
