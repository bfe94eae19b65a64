// A control without any node: does this machine's disk stall after the kernel has freed memory? Run it by hand, with TMPDIR on
// the disk in question: docs/performance.md has the results.

import { closeSync, fdatasyncSync, ftruncateSync, openSync, readSync, unlinkSync, writeSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { Benchmark } from "../bench/driver.mjs";
import { byFigure, quantile } from "../bench/statistics.mjs";
import { Scope } from "../harness/scope.mjs";

const bench = Benchmark.fromCommandLine({ summary: "Measures the delays of syncs before and after the kernel frees memory.", startsNodes: false });
/** As in the fixed-rate run of `cargo xtask bench --many-keys`. */
const WRITES_PER_S = 1500;
const RECORD = Buffer.alloc(1024, 1);
const PHASE_S = bench.size({ full: 15, smoke: 0.5 });
const FREED_GIB = bench.size({ full: 4, smoke: 1 / 16 });

const scope = new Scope();
const log = openSync(join(scope.folder, "log"), "w");
const samples = await bench.alternate({
  Undisturbed: measure,
  [`After freeing ${FREED_GIB} GiB`]: () => {
    fillAndFreePageCache();
    return measure();
  },
});
for (const [name, delays] of Object.entries(samples)) bench.printSamples(name, byFigure(delays));
await scope.close();

/** Writes that are due share one sync, as in the WAL. Each counts from when it was due. */
async function measure() {
  const began = performance.now();
  const delays = [];
  const nextDue = () => began + (delays.length * 1000) / WRITES_PER_S;
  while (delays.length < PHASE_S * WRITES_PER_S) {
    await sleep(1);
    const batchAt = performance.now();
    writeSync(log, RECORD, 0, RECORD.length, 0);
    fdatasyncSync(log);
    while (nextDue() <= batchAt) delays.push(performance.now() - nextDue());
  }
  return { "p99, ms": quantile(delays, 0.99), "Max, ms": quantile(delays, 1) };
}

/** The file is one hole, so the disk has nothing to read or discard. */
function fillAndFreePageCache() {
  const path = join(scope.folder, "hole");
  const file = openSync(path, "w+");
  const buffer = Buffer.alloc(1 << 20);
  ftruncateSync(file, FREED_GIB * 2 ** 30);
  while (readSync(file, buffer) > 0);
  closeSync(file);
  unlinkSync(path);
}
