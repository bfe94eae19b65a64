// The packets, sockets and files of running machines. A counter is a function that returns the increase since its last call.

import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";

import { increaseOf, unlessGone } from "../bench/processes.mjs";
import { until } from "../harness/wait.mjs";
import { PEER_PORT } from "./machines.mjs";

const PEER_PORT_LAST = PEER_PORT + 31;
const PEER_SOCKETS = ["sport", "dport"].map((end) => `( ${end} >= :${PEER_PORT} and ${end} <= :${PEER_PORT_LAST} )`).join(" or ");
const STRACE_OPENS = ["--follow-forks", "--trace=open,openat,openat2", "--signal=none"];

/** TCP segments with data between any two nodes, including two of one process. */
export const packetCounter = () => increaseOf(sentSegments);

/** Files and directories that the machines try to open. Tracing slows them, so measure nothing else until `detach` resolves. */
export async function attachOpenCounter(scope, machines) {
  const file = join(scope.folder, crypto.randomUUID());
  const strace = scope.spawn("strace", "strace", [...STRACE_OPENS, `--output=${file}`, ...machines.map(({ program }) => `--attach=${program.pid}`)]);
  await until("strace has attached", () => {
    if (strace.status !== undefined) throw new Error(`strace exited: ${strace.stderr}`);
    return machines.every(({ program }) => strace.stderr.includes(`Process ${program.pid} attached`));
  });
  const detach = () => {
    strace.kill("SIGINT");
    return strace.exited;
  };
  return { opens: increaseOf(() => new Map([[file, opensIn(file)]])), detach };
}

/** A wrapper for `Machine.start` that traces from the first instruction, and the counter of its opens. */
export function openCounterFromStart(scope) {
  const file = join(scope.folder, crypto.randomUUID());
  return { wrapper: ["strace", "--daemonize", ...STRACE_OPENS, `--output=${file}`], opens: () => opensIn(file) };
}

/** How many connections to or from peers a process holds. One between two of its own nodes counts at both ends. */
export const peerSocketsOf = ({ program }) => peerSockets("--processes").split(`pid=${program.pid},`).length - 1;

/** Whether a process has `folder`, or anything in it, open. */
export function holdsFilesIn({ program: { pid } }, folder) {
  const paths = readdirSync(`/proc/${pid}/fd`).flatMap((descriptor) => unlessGone(() => [readlinkSync(`/proc/${pid}/fd/${descriptor}`)]));
  return paths.some((path) => `${path}/`.startsWith(`${folder}/`));
}

function sentSegments() {
  const sockets = peerSockets("--info").matchAll(/^\d+\s+\d+\s+(\S+\s+\S+).* data_segs_out:(\d+)/gm);
  return new Map(Array.from(sockets, ([, addresses, count]) => [addresses.replace(/\s+/, " "), Number(count)]));
}

function peerSockets(detail) {
  const args = ["--tcp", "--numeric", "--no-header", "--oneline", detail, "state", "established", PEER_SOCKETS];
  return execFileSync("ss", args, { encoding: "utf8", maxBuffer: 64 << 20 });
}

function opensIn(file) {
  return readFileSync(file, "utf8").match(/\bopen(at2?)?\(/g)?.length ?? 0;
}
