// The command-line client of one binary, bound to its endpoints.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { within } from "./wait.mjs";

const COMMAND_TIMEOUT_MS = 300_000;

export class Cli {
  #scope;
  #binary;
  #flags;

  constructor(scope, binary, endpoint, flags = []) {
    this.#scope = scope;
    this.#binary = binary;
    this.#flags = ["--endpoint", endpoint, ...flags];
  }

  /** Runs a command that may fail; resolves to its `status`, `stdout` and `stderr`. */
  async attempt(...args) {
    const program = this.#scope.spawn(`node ${args.join(" ")}`, this.#binary, [...args, ...this.#flags]);
    await within(COMMAND_TIMEOUT_MS, program.name, program.exited);
    return program;
  }

  /** Runs a command that must succeed; resolves to its output. */
  async run(...args) {
    const { name, status, stdout, stderr } = await this.attempt(...args);
    assert.equal(status, 0, `${name} exited with ${status}: ${stderr}`);
    return stdout;
  }

  /** Runs a command that must succeed, with `--json`. */
  async json(...args) {
    return JSON.parse(await this.run(...args, "--json"));
  }

  /** Writes `bytes` to a temporary file and returns its path. */
  async file(bytes) {
    const path = join(this.#scope.folder, randomUUID());
    await writeFile(path, bytes);
    return path;
  }

  async put(name, bytes) {
    await this.run("put", name, await this.file(bytes));
  }

  async get(name) {
    const path = join(this.#scope.folder, randomUUID());
    await this.run("get", name, path);
    return readFile(path);
  }

  async status() {
    return JSON.parse(await this.run("cluster", "status", "--json"));
  }

  async untilHealthy() {
    await this.run("cluster", "wait", "--nodes", "3", "--timeout", "3m");
  }
}
