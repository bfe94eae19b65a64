// What Linux counts for running nodes. A node is anything with a `program`, and a counter is a function that returns the
// increase since its last call.

import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";

let ticksPerSecond;

/** Milliseconds of CPU, from the scheduler's nanoseconds: the ticks of /proc/PID/stat are too coarse for one request. */
export const cpuCounter = (nodes) => increaseOf(() => new Map(nodes.flatMap(({ program }) => threadTimes(program.pid))));

/** Seconds of CPU, including those of threads that have ended: utime and stime in proc_pid_stat(5). */
export function longCpuCounter(nodes) {
  const ticksOf = ({ program }) => readFileSync(`/proc/${program.pid}/stat`, "utf8").split(") ").at(-1).split(" ").slice(11, 13);
  ticksPerSecond ??= Number(execFileSync("getconf", ["CLK_TCK"]));
  return increaseOf(() => new Map(nodes.flatMap(ticksOf).map((ticks, at) => [at, ticks / ticksPerSecond])));
}

/** Seconds of CPU of this script's own process. */
export const ownCpuCounter = () => increaseOf(() => new Map(Object.entries(process.cpuUsage()).map(([mode, micros]) => [mode, micros / 1e6])));

/** Bytes that the nodes have sent to a block device. */
export function writtenBytesCounter(nodes) {
  const bytesOf = (pid) => Number(readFileSync(`/proc/${pid}/io`, "utf8").match(/^write_bytes: (\d+)/m)[1]);
  return increaseOf(() => new Map(nodes.map(({ program }) => [program.pid, bytesOf(program.pid)])));
}

/** The present resources of one process. */
export function resourcesOf({ program: { pid } }) {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  const field = (name) => Number(status.match(new RegExp(`^${name}:\\s*(\\d+)`, "m"))[1]);
  return { rssMiB: field("VmRSS") / 1024, peakMiB: field("VmHWM") / 1024, threads: field("Threads"), descriptors: readdirSync(`/proc/${pid}/fd`).length };
}

/** Makes a counter of a map of totals. It sums by key, so that a thread or socket that ends does not take its past counts away. */
export function increaseOf(read) {
  let before = read();
  return () => {
    const now = read();
    const increase = [...now].reduce((sum, [key, count]) => sum + Math.max(0, count - (before.get(key) ?? 0)), 0);
    before = now;
    return increase;
  };
}

/** Returns the list that `read` makes from /proc, or an empty one if the process, thread or descriptor no longer exists. */
export function unlessGone(read) {
  try {
    return read();
  } catch (error) {
    if (error.code === "ENOENT" || error.code === "ESRCH") return [];
    throw error;
  }
}

function threadTimes(pid) {
  const timeOf = (thread) => unlessGone(() => [[thread, Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8"), 10) / 1e6]]);
  return unlessGone(() => readdirSync(`/proc/${pid}/task`)).flatMap(timeOf);
}
