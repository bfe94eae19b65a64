// The development store with `--rules`: a secured node, set up with the commands that an operator would use.

import { execFile } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { stop } from "./launch.mjs";
import { availablePort, createDataFolder, environment, listen, startNode } from "./local-store.mjs";
import { HOST } from "./options.mjs";
import { followRules, RulesError, readRules } from "./rules-file.mjs";
import { ensureSecrets, secretFiles } from "./secrets.mjs";
import { AUDIENCE, createTokenServer, ISSUER } from "./token-server.mjs";

/** @import { Options, Rules } from "./options.mjs" */

/** The CLI's exit code for an invalid request. */
const INVALID = 2;

/**
 * Starts the store and its token endpoint, and prints how to use them once the rules are in force.
 * @param {string} binary
 * @param {Options} options
 * @param {Rules} rules
 */
export async function startSecuredStore(binary, options, rules) {
  const { endpoint, tokenUrl } = await runSecuredStore(binary, options, rules);
  console.log(banner(endpoint, tokenUrl, options.dataDir, rules));
}

/**
 * Starts the store and its token endpoint, and resolves once the rules are in force. This process ends with the node.
 * @param {string} binary
 * @param {Pick<Options, "port" | "dataDir">} options
 * @param {Rules} rules
 */
export async function runSecuredStore(binary, { port, dataDir }, rules) {
  const content = readRules(rules.file);
  if (content instanceof RulesError) throw content;
  if (port !== 0) await availablePort(port);
  createDataFolder(dataDir);
  const secrets = ensureSecrets(binary, dataDir);
  // The process ends with the node, whatever requests are open here.
  const tokens = createTokenServer(readFileSync(secrets.tokenSecret)).unref();
  const tokenUrl = `http://${HOST}:${await listen(tokens, rules.tokenPort, "--token-port")}/token`;

  const settings = ["--secrets-file", secrets.node];
  const { server, endpoint } = await startNode(binary, await availablePort(port), dataDir, settings);
  const operator = new Operator(binary, endpoint, dataDir);
  try {
    await operator.setIssuer();
    await operator.setRules(rules, content);
  } catch (error) {
    await stop(server);
    tokens.closeAllConnections();
    throw error;
  }
  void followRules(rules.file, content, async (changed) => {
    await operator.setRules(rules, changed);
    console.log(`Reloaded ${rules.file}.`);
  });
  return { server, endpoint, tokenUrl };
}

/** Runs the CLI with the admin key, and passes on what it prints. */
class Operator {
  #binary;
  #endpoint;
  #secrets;
  #exit = new AbortController();

  /** @param {string} binary @param {string} endpoint @param {string} dataDir */
  constructor(binary, endpoint, dataDir) {
    this.#binary = binary;
    this.#endpoint = endpoint;
    this.#secrets = secretFiles(dataDir);
    process.once("exit", () => this.#exit.abort());
  }

  setIssuer() {
    const keys = ["--secret-file", this.#secrets.tokenSecret];
    return this.#run(["issuer", "set", "--url", ISSUER, "--audience", AUDIENCE, ...keys]);
  }

  /** @param {Rules} rules @param {Buffer} content */
  async setRules({ file, bucket }, content) {
    // The file itself may be in the middle of the next save by now.
    const copy = join(this.#secrets.folder, "rules.pending");
    writeFileSync(copy, content);
    try {
      await this.#run(["bucket", "set", "--", bucket, copy]);
    } catch (error) {
      if (error instanceof Error) error.message = error.message.replaceAll(copy, () => file);
      throw error;
    } finally {
      rmSync(copy, { force: true });
    }
  }

  /** @param {string[]} args */
  async #run(args) {
    const env = { ...environment(), HOLDFAST_ENDPOINT: this.#endpoint, HOLDFAST_TOKEN_FILE: this.#secrets.adminKey };
    try {
      const { stdout, stderr } = await promisify(execFile)(this.#binary, args, { env, signal: this.#exit.signal });
      process.stdout.write(stdout);
      process.stderr.write(stderr);
    } catch (cause) {
      const { code, stderr } = /** @type {{ code?: unknown, stderr?: string }} */ (cause);
      const message = stderr?.trim().replace(/^error: /, "") || `holdfast ${args[0]} ${args[1]} was interrupted`;
      throw new (code === INVALID ? RulesError : Error)(message, { cause });
    }
  }
}

/** @param {string} endpoint @param {string} tokenUrl @param {string} dataDir @param {Rules} rules */
function banner(endpoint, tokenUrl, dataDir, { file, bucket }) {
  return `
Holdfast is ready. It listens on loopback only, enforces ${file} for the bucket "${bucket}", and reloads it on change.
Every program on this machine can get a token for any user.

  Console    ${endpoint}/ (sign in with the admin key, or with a user's token)
  Admin key  ${secretFiles(dataDir).adminKey}
  Tokens     curl -X POST '${tokenUrl}?user=alice'
  Data       ${dataDir}

Paste this into your app, or into a .mjs file for Node.js. The put needs a rule for users/{sub}/.

    import { Store } from "holdfast";

    function localToken(user, claims = {}) {
      let token;
      return async ({ refresh }) => {
        if (token && !refresh) return token;
        const url = "${tokenUrl}?user=" + encodeURIComponent(user);
        const response = await fetch(url, { method: "POST", body: JSON.stringify(claims) });
        if (!response.ok) throw new Error(await response.text());
        return (token = await response.text());
      };
    }

    const store = new Store({ bucket: "${bucket}", endpoints: "${endpoint}", token: localToken("alice") });
    await store.put("users/alice/hello.txt", "Hello, Holdfast!");
    const response = await store.get("users/alice/hello.txt");
    console.log(await response.text());

Press Ctrl-C to stop.`;
}
