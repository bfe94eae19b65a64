// The production server, as the binary's commands reach it with the admin key.

import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

import { environment } from "../local-store.mjs";
import { BUILD_FOLDER } from "./build.mjs";
import { SETTINGS_FILE, tokenAudience } from "./settings.mjs";

/** @import { Settings } from "./settings.mjs" */

/** @typedef {{ name: string, config: string, created: string | null, rules: number | null, standby: boolean }} Bucket */
/** @typedef {{ name: string, url: string, audience: string, audiences?: string[] }} Issuer */
/** @typedef {{ changes: string[], warnings: string[] }} Review */
/** @typedef {{ stdout: string, stderr: string }} Output */

export const RULES_FILE = "rules.toml";
/** The issuer of rules that name none. */
export const ISSUER_NAME = "default";
/** A dry run lists each of a site's up to 100,000 files. */
const OUTPUT_BYTES_MAX = 128 << 20;
/** The errors of a command that has reached a node, which rule out a wrong port. */
const REFUSED_BY_NODE = /\b(unauthenticated|forbidden|invalid):/;

export class Server {
  #binary;
  #settings;
  #endpoint;

  /** @param {string} binary @param {Settings} settings */
  constructor(binary, settings) {
    this.#binary = binary;
    this.#settings = settings;
    this.#endpoint = settings.cliEndpoint ?? settings.endpoint;
  }

  /** Throws unless the server is secured and the key is an administrator's. */
  async checkAccess() {
    const { bucket, adminKeyFile } = this.#settings;
    /** @type {{ kind: string, enforced: boolean }} */
    const caller = await this.#json(["whoami", "--json", "--", bucket]).catch((cause) => {
      if (REFUSED_BY_NODE.test(cause.message)) throw cause;
      const advice = `The commands need gRPC. If a proxy serves gRPC on another port, set "cliEndpoint" in ${SETTINGS_FILE} to that URL.`;
      throw new Error(`${cause.message}\n${advice}`, { cause });
    });
    if (!caller.enforced) throw new Error(`${this.#endpoint} has no authentication, and would ignore the rules. Secure it first.`);
    if (caller.kind !== "admin") throw new Error(`${adminKeyFile} is not an admin key of ${this.#endpoint}`);
  }

  /** @returns {Promise<Bucket[]>} */
  buckets() {
    return this.#json(["bucket", "list", "--json"]);
  }

  async issuer() {
    /** @type {Issuer[]} */
    const issuers = await this.#json(["issuer", "list", "--json"]);
    return issuers.find(({ name }) => name === ISSUER_NAME);
  }

  async addIssuer() {
    await this.#run(["issuer", "set", ISSUER_NAME, `--url=${this.#settings.issuer}`, `--audience=${tokenAudience(this.#settings)}`]);
  }

  /**
   * @param {string} config The bucket's new settings.
   * @param {{ isDryRun: boolean }} options
   * @returns {Promise<Review>}
   */
  async setRules(config, { isDryRun }) {
    const folder = mkdtempSync(join(tmpdir(), "holdfast-deploy-"));
    const copy = join(folder, RULES_FILE);
    try {
      writeFileSync(copy, config);
      return await this.#json(["bucket", "set", "--json", ...(isDryRun ? ["--dry-run"] : []), "--", this.#settings.bucket, copy]);
    } catch (error) {
      if (error instanceof Error) error.message = error.message.replaceAll(copy, RULES_FILE);
      throw error;
    } finally {
      rmSync(folder, { recursive: true });
    }
  }

  /** @param {{ isNewDomain: boolean, isDryRun: boolean }} options */
  deploySite({ isNewDomain, isDryRun }) {
    const { domain, siteBucket } = this.#settings;
    // A site that has the domain keeps its settings, such as further domains.
    const settings = isNewDomain ? [`--domain=${domain}`, "--fallback=index.html"] : [];
    return this.#run(["site", "deploy", ...settings, ...(isDryRun ? ["--dry-run"] : []), "--", BUILD_FOLDER, siteBucket]);
  }

  /** @param {string[]} args */
  async #json(args) {
    return JSON.parse((await this.#run(args)).stdout);
  }

  /** @param {string[]} args @returns {Promise<Output>} */
  async #run(args) {
    const { adminKeyFile, caFile } = this.#settings;
    const env = {
      ...environment(),
      HOLDFAST_ENDPOINT: this.#endpoint,
      HOLDFAST_TOKEN_FILE: adminKeyFile,
      ...(caFile && { HOLDFAST_CA: caFile }),
    };
    try {
      return await promisify(execFile)(this.#binary, args, { env, maxBuffer: OUTPUT_BYTES_MAX });
    } catch (cause) {
      const { stderr, message } = /** @type {Error & Partial<Output>} */ (cause);
      const command = args.slice(0, 2).filter((word) => !word.startsWith("-")).join(" ");
      const reason = stderr?.trim().replace(/^error: /m, "") || message;
      throw new Error(`\`holdfast ${command}\` failed for ${this.#endpoint}: ${reason}`, { cause });
    }
  }
}
