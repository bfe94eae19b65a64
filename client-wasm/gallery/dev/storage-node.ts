/** One secured Holdfast node as a child process, set up with the commands that an operator would use. */

import { type ChildProcess, execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, existsSync, openSync, readFileSync } from "node:fs";
import { get } from "node:https";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { buildHoldfast } from "./repository.ts";

/** Generous, for a busy machine. */
const START_MS_MAX = 60_000;
const STOP_MS_MAX = 3_000;

/** Keeps its configuration, certificate, data and log in one folder. */
export class StorageNode {
  url = "";
  readonly #binary = buildHoldfast();
  readonly #folder: string;
  #child: ChildProcess | undefined;

  /** Initialises the folder on first use. */
  constructor(folder: string) {
    this.#folder = folder;
    if (!existsSync(this.path("node.toml"))) {
      execFileSync(this.#binary, ["init", folder], { stdio: "pipe" });
    }
  }

  path(name: string): string {
    return join(this.#folder, name);
  }

  read(name: string): string {
    return readFileSync(this.path(name), "utf8");
  }

  /** Resolves once the node is ready. */
  async start(clientPort: number, peerPort: number): Promise<void> {
    this.url = `https://127.0.0.1:${clientPort}`;
    const log = openSync(this.path("node.log"), "w");
    const child = spawn(this.#binary, [
      "serve", "--config", this.path("node.toml"), "--outbound-ca", this.path("ca.pem"),
      "--client-listen", `127.0.0.1:${clientPort}`, "--peer-listen", `127.0.0.1:${peerPort}`,
    ], { cwd: this.#folder, stdio: ["ignore", log, log] });
    closeSync(log);
    this.#child = child;
    process.once("exit", () => child.kill());
    await once(child, "spawn");
    for (const deadline = Date.now() + START_MS_MAX; !await this.#isReady(); await sleep(100)) {
      if (!isRunning(child) || Date.now() > deadline) {
        throw new Error(`the node did not start:\n${this.read("node.log")}`);
      }
    }
  }

  /** Runs a client command with the admin key. */
  async admin(...command: string[]): Promise<void> {
    const connection = ["--endpoint", this.url, "--ca", this.path("ca.pem"), "--token-file", this.path("admin.key")];
    await promisify(execFile)(this.#binary, [...command, ...connection], { timeout: START_MS_MAX });
  }

  async stop(): Promise<void> {
    const child = this.#child;
    if (child !== undefined && isRunning(child)) {
      const timer = setTimeout(() => child.kill("SIGKILL"), STOP_MS_MAX);
      child.kill();
      await once(child, "exit");
      clearTimeout(timer);
    }
  }

  #isReady(): Promise<boolean> {
    const options = { ca: this.read("ca.pem"), agent: false, signal: AbortSignal.timeout(5_000) };
    return new Promise((settle) => {
      get(`${this.url}/readyz`, options, (response) => settle(response.resume().statusCode === 200)).on("error", () => settle(false));
    });
  }
}

function isRunning(child: ChildProcess): boolean {
  return child.exitCode === null && child.signalCode === null;
}
