// An empty folder outside the repository, and the processes that a test runs in it.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { availablePort } from "../../client-wasm/server/src/local-store.mjs";

export const REPOSITORY = fileURLToPath(new URL("../..", import.meta.url)).replace(/\/$/, "");
/** @type {string} */
export const VERSION = JSON.parse(readFileSync(join(REPOSITORY, "package.json"), "utf8")).version;
/** Generous: a development server may compile beside a Rust build. */
export const TIMEOUT_MS = 120_000;

/** The user's Holdfast and etcd settings could point a test at a real cluster. */
const ENVIRONMENT = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(HOLDFAST|ETCD)_/.test(name)));

/** @typedef {{ env?: Record<string, string>, input?: string, verbose?: boolean }} Options */

// Children have their own process groups, so Ctrl-C reaches them only through the exit handlers.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

export class Project {
  folder = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-install-")));
  /** @type {Job[]} */
  #jobs = [];

  constructor() {
    process.on("exit", this.remove);
  }

  /** Kills the processes that still run and deletes the folder. */
  remove = () => {
    process.off("exit", this.remove);
    for (const job of this.#jobs) job.signalGroup("SIGKILL");
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
  };

  /** @param {string} name */
  path(name) {
    return join(this.folder, name);
  }

  /** @param {string} name @param {string | Uint8Array} content */
  write(name, content) {
    writeFileSync(this.path(name), content);
  }

  /** @param {string} program @param {string[]} args @param {Options} options */
  start(program, args, options = {}) {
    const job = new Job(program, args, this.folder, options);
    this.#jobs.push(job);
    return job;
  }

  /**
   * Runs a program that must succeed, and returns its standard output.
   * @param {string} program @param {string[]} args @param {Options} [options]
   */
  async run(program, args, options) {
    const job = this.start(program, args, options);
    assert((await job.ended) === 0, `${program} ${args.join(" ")} failed:\n${job.stdout}${job.stderr}`);
    return job.stdout;
  }

  /** @param {string[]} args @param {Options} [options] */
  npmInstall(args, options) {
    this.write("package.json", '{ "private": true, "type": "module" }\n');
    return this.run("npm", ["install", "--no-audit", "--no-fund", ...args], options);
  }
}

/** A process group and its output. */
export class Job {
  stdout = "";
  stderr = "";
  hasEnded = false;

  /** @param {string} program @param {string[]} args @param {string} cwd @param {Options} options */
  constructor(program, args, cwd, { env, input, verbose }) {
    this.child = spawn(program, args, { cwd, env: { ...ENVIRONMENT, ...env }, detached: true });
    this.child.stdin.end(input);
    for (const stream of /** @type {const} */ (["stdout", "stderr"])) {
      this.child[stream].setEncoding("utf8").on("data", (text) => {
        this[stream] += text;
        if (verbose) process.stderr.write(text);
      });
    }
    /** The exit code or signal, once every descendant has closed its output too. */
    this.ended = this.#end();
  }

  /** @returns {Promise<number | string>} */
  async #end() {
    try {
      const [code, signal] = await once(this.child, "close");
      return code ?? signal;
    } catch (error) {
      this.stderr += `${error}\n`;
      return "not started";
    } finally {
      this.hasEnded = true;
    }
  }

  /** @param {NodeJS.Signals} signal */
  signalGroup(signal) {
    if (this.hasEnded || this.child.pid === undefined) return;
    try {
      process.kill(-this.child.pid, signal);
    } catch (error) {
      if (/** @type {NodeJS.ErrnoException} */ (error).code !== "ESRCH") throw error;
    }
  }

  /** @param {() => boolean | Promise<boolean>} isReady */
  async waitUntil(isReady) {
    const deadline = Date.now() + TIMEOUT_MS;
    while (!(await isReady())) {
      const problem = `${this.child.spawnargs.join(" ")} did not become ready:\n${this.stdout}${this.stderr}`;
      assert(!this.hasEnded && Date.now() < deadline, problem);
      await sleep(50);
    }
  }

  /** @param {string} url */
  waitForUrl(url) {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    return this.waitUntil(() => fetch(url, { signal }).then(({ ok }) => ok, () => false));
  }
}

/** An HTTP address on a free loopback port. */
export async function freeUrl() {
  return new URL(`http://127.0.0.1:${await availablePort(0)}`);
}
