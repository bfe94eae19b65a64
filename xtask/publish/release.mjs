// The types that the three publications share, and the running of their programs.

import { spawnSync } from "node:child_process";

/**
 * @typedef {object} Release
 * @property {string} version
 * @property {string} packages The directory with every platform's output of `cargo xtask dist`.
 * @property {string} work A private temporary directory, which also holds the logins.
 */

/**
 * One thing that a registry holds under the release's version.
 * @typedef {object} Artifact
 * @property {string} name
 * @property {string | undefined} skipReason Why it is not to be published, if that is known without asking the registry.
 * @property {() => Promise<Finding>} look Only reads the registry. Throws if the version is there with other content.
 * @property {() => Outcome} publish Runs only after `look` found "absent".
 */

/** @typedef {"absent" | "identical" | "staged" | { skipReason: string }} Finding */

/** @typedef {"published" | "staged"} Outcome A staged version is in the registry, but hidden until a maintainer approves it. */

/** Each program is handed only the credential that it needs. */
const SECRETS = ["NPM_TOKEN", "IMAGE_PASSWORD", "CHART_PASSWORD"];
/** Far above any manifest or file listing, which is all that is read from a program. */
const OUTPUT_BYTES_MAX = 64 << 20;

/** GitHub passes an undefined secret or variable as an empty string. @param {string} name */
export function setting(name) {
  return process.env[name]?.trim() || undefined;
}

/**
 * The secret turns a publication on. A secret without its variables is a mistake, and must not pass for a skip.
 * @param {string} secret @param {string[]} variables
 */
export function skipReasonOf(secret, variables) {
  if (!setting(secret)) return `the secret ${secret} is not set`;
  const missing = variables.find((name) => !setting(name));
  if (missing) throw new Error(`the secret ${secret} is set, but the variable ${missing} is not`);
  return undefined;
}

/** Only a registry on this machine is reached without TLS. @param {string} host With or without a port. */
export function isLoopback(host) {
  return /^(127\.0\.0\.1|localhost)(:\d+)?$/.test(host);
}

/**
 * Returns the standard output of a program that must succeed.
 * @param {string} program @param {string[]} args
 * @param {{ cwd?: string, input?: string | undefined, env?: Record<string, string | undefined> }} options
 */
export function run(program, args, { cwd, input = "", env } = {}) {
  const inherited = Object.fromEntries(Object.entries(process.env).filter(([name]) => !SECRETS.includes(name)));
  const options = { cwd, input, env: { ...inherited, ...env }, maxBuffer: OUTPUT_BYTES_MAX };
  const { error, status, stdout, stderr } = spawnSync(program, args, { ...options, encoding: "utf8" });
  if (error && status === null) throw new Error(`cannot run ${program}: ${error.message}`);
  if (status !== 0) throw new Error(`${program} ${args[0]} failed: ${stderr.trim() || stdout.trim()}`);
  return stdout;
}

/** @param {string} name */
export function conflict(name) {
  return new Error(
    `${name} is already published with different content. Builds are not reproducible: ` +
      "rerun only the failed jobs of the run that published it, or release a new version",
  );
}
