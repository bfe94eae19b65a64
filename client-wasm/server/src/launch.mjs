// Runs the binary as a child that this process stands in for. With exec(), `holdfast dev` could not go on beside it, and a signal to npx would not reach it.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { constants } from "node:os";

/** @import { ChildProcess } from "node:child_process" */

const SIGNALS = /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"]);

/**
 * Ctrl-C signals the whole process group, and a server that gets a second signal skips its graceful shutdown. So a
 * signal is forwarded only if the server still runs after this delay. An idle server stops in about 100 ms.
 */
const SERVER_SIGNAL_DELAY_MS = 1000;
const PARENT_POLL_MS = 250;

/**
 * Resolves once the binary has started. When the binary exits, this process exits in the same way.
 * @param {string} binary
 * @param {string[]} args
 */
export async function launch(binary, args, env = process.env) {
  const child = spawn(binary, args, { env, stdio: "inherit" });
  child.on("exit", exitLike);
  forwardSignals(child, args[0] === "serve" ? SERVER_SIGNAL_DELAY_MS : 0);
  try {
    await once(child, "spawn");
  } catch (cause) {
    throw new Error(`cannot run the binary; reinstall its package (${cause})`, { cause });
  }
  return child;
}

/**
 * Stops the binary without ending this process, which has an error of its own to report.
 * @param {ChildProcess} child
 */
export async function stop(child) {
  child.off("exit", exitLike).kill("SIGTERM");
  await once(child, "exit");
}

/**
 * @param {ChildProcess} child
 * @param {number} delayMs
 */
function forwardSignals(child, delayMs) {
  let isPending = false;
  /** @param {NodeJS.Signals} signal */
  const forward = (signal) => {
    // npm forwards signals too, so one Ctrl-C can arrive twice.
    if (isPending) return;
    isPending = true;
    setTimeout(() => {
      isPending = false;
      child.kill(signal);
    }, delayMs);
  };
  for (const signal of SIGNALS) {
    process.on(signal, () => (signal === "SIGHUP" ? child.kill(signal) : forward(signal)));
  }

  // npx runs programs through `sh -c`, and dash dies of SIGTERM without passing it on.
  if (process.env.npm_lifecycle_event === "npx") {
    const parent = process.ppid;
    const poll = setInterval(() => {
      if (process.ppid === parent) return;
      clearInterval(poll);
      forward("SIGTERM");
    }, PARENT_POLL_MS).unref();
  }
}

/**
 * @param {number | null} code
 * @param {NodeJS.Signals | null} signal
 */
function exitLike(code, signal) {
  if (signal === null) process.exit(code);
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
  // Node.js ignores some signals, such as SIGPIPE. Report those as a shell does.
  process.exit(128 + constants.signals[signal]);
}
