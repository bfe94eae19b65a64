// Owns the temporary folder, processes and servers of one test, and releases them however the test ends.

import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** A developer's own settings must not point the programs under test at another cluster. */
const environment = () => Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(HOLDFAST|ETCD)_/.test(name)));
const LOG_LINES_SHOWN = 8;
const STOP_TIMEOUT_MS = 30_000;

const open = new Set();
const logsOnFailure = [];
process.on("exit", (code) => {
  if (code !== 0) console.error([...logsOnFailure, ...[...open].map((scope) => scope.logs())].join("\n"));
  for (const scope of open) scope.abandon();
});
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(1));

/** SIGSTOP acts only once the thread that receives it is scheduled. Until then, the other threads still answer requests. */
function blockUntilStopped(pid) {
  const deadline = Date.now() + STOP_TIMEOUT_MS;
  while (!/^State:\s+[TtZ]/m.test(readFileSync(`/proc/${pid}/status`, "utf8"))) {
    if (Date.now() > deadline) throw new Error(`process ${pid} does not stop`);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
  }
}

export class Scope {
  folder = mkdtempSync(join(tmpdir(), "holdfast-"));
  #programs = [];
  #deferred = [];

  constructor() {
    open.add(this);
  }

  /** A scope that closes after the `node:test` test `t`. Its programs' logs are printed if the file fails. */
  static of(t) {
    const scope = new Scope();
    t.after(() => {
      // A failed subtest is not yet reflected in `t` here, so the exit code decides.
      logsOnFailure.push(`Logs of "${t.name}":\n${scope.logs()}`);
      return scope.close();
    });
    return scope;
  }

  /** Starts a program. `stdout` and `stderr` grow as it runs; `exited` resolves to its exit code or signal. */
  spawn(name, command, args, variables = {}) {
    if (!open.has(this)) throw new Error(`cannot start ${name}: the test has ended`);
    const child = spawn(command, args, { cwd: this.folder, env: { ...environment(), ...variables }, stdio: ["ignore", "pipe", "pipe"] });
    const kill = (signal) => {
      const isSent = child.kill(signal);
      if (isSent && signal === "SIGSTOP" && process.platform === "linux") blockUntilStopped(child.pid);
      return isSent;
    };
    const program = { name, pid: child.pid, stdout: "", stderr: "", status: undefined, kill };
    for (const stream of ["stdout", "stderr"]) {
      child[stream].setEncoding("utf8").on("data", (text) => {
        program[stream] += text;
      });
    }
    child.on("error", (error) => {
      program.stderr += error.message;
    });
    program.exited = new Promise((resolve) => {
      child.on("close", (code, signal) => {
        program.status = code ?? signal;
        resolve(program.status);
      });
    });
    this.#programs.push(program);
    return program;
  }

  /** Runs `release` when the scope closes, in reverse order of registration. */
  defer(release) {
    this.#deferred.unshift(release);
  }

  /** The last log lines of every program that has not exited successfully. */
  logs() {
    const tail = (text) => text.trimEnd().split("\n").slice(-LOG_LINES_SHOWN).join("\n");
    const shown = this.#programs.filter(({ status, stderr }) => status !== 0 && stderr !== "");
    return shown.map(({ name, stderr }) => `--- ${name}\n${tail(stderr)}`).join("\n");
  }

  async close() {
    for (const release of this.#deferred) await release();
    for (const program of this.#programs) program.kill("SIGKILL");
    await Promise.all(this.#programs.map((program) => program.exited));
    this.abandon();
  }

  /** The synchronous part of `close`, which is all that can run while the process exits. */
  abandon() {
    open.delete(this);
    for (const program of this.#programs) program.kill("SIGKILL");
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
  }
}
