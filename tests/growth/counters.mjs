// What Linux counts for running machines. A counter is a function that returns the increase since its last call.

import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";

import { until } from "../harness/wait.mjs";
import { PEER_PORT } from "./machines.mjs";

const PEER_PORT_LAST = PEER_PORT + 31;
const PEER_SOCKETS = ["sport", "dport"].map((end) => `( ${end} >= :${PEER_PORT} and ${end} <= :${PEER_PORT_LAST} )`).join(" or ");
const STRACE_OPENS = ["--follow-forks", "--trace=open,openat,openat2", "--signal=none"];

/** Milliseconds of CPU, from the scheduler's nanoseconds: the ticks of /proc/PID/stat are too coarse for one request. */
export const cpuCounter = (machines) => increaseOf(() => new Map(machines.flatMap(({ program }) => threadTimes(program.pid))));

/** Seconds of CPU, including those of threads that have ended: utime and stime in proc_pid_stat(5). */
export function longCpuCounter(machines) {
  const ticksOf = ({ program }) => readFileSync(`/proc/${program.pid}/stat`, "utf8").split(") ").at(-1).split(" ").slice(11, 13);
  const ticksPerSecond = Number(execFileSync("getconf", ["CLK_TCK"]));
  return increaseOf(() => new Map(machines.flatMap(ticksOf).map((ticks, at) => [at, ticks / ticksPerSecond])));
}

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

/** The present resources of one process. */
export function resourcesOf({ program: { pid } }) {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  const field = (name) => Number(status.match(new RegExp(`^${name}:\\s*(\\d+)`, "m"))[1]);
  return { rssMiB: field("VmRSS") / 1024, peakMiB: field("VmHWM") / 1024, threads: field("Threads"), descriptors: readdirSync(`/proc/${pid}/fd`).length };
}

/** How many connections to or from peers a process holds. One between two of its own nodes counts at both ends. */
export const peerSocketsOf = ({ program }) => peerSockets("--processes").split(`pid=${program.pid},`).length - 1;

/** Whether a process has `folder`, or anything in it, open. */
export function holdsFilesIn({ program: { pid } }, folder) {
  const paths = readdirSync(`/proc/${pid}/fd`).flatMap((descriptor) => unlessGone(() => [readlinkSync(`/proc/${pid}/fd/${descriptor}`)]));
  return paths.some((path) => `${path}/`.startsWith(`${folder}/`));
}

/** Sums by thread or socket, so that one that ends does not take its past counts away. */
function increaseOf(read) {
  let before = read();
  return () => {
    const now = read();
    const increase = [...now].reduce((sum, [key, count]) => sum + Math.max(0, count - (before.get(key) ?? 0)), 0);
    before = now;
    return increase;
  };
}

function threadTimes(pid) {
  const timeOf = (thread) => unlessGone(() => [[thread, Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8"), 10) / 1e6]]);
  return unlessGone(() => readdirSync(`/proc/${pid}/task`)).flatMap(timeOf);
}

function unlessGone(read) {
  try {
    return read();
  } catch (error) {
    if (error.code === "ENOENT" || error.code === "ESRCH") return [];
    throw error;
  }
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
