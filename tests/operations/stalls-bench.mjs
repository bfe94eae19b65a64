// A control without any node: does this machine's disk stall after the kernel has freed memory? Run it by hand, with TMPDIR on
// the disk in question: docs/performance.md has the results.

import { closeSync, fdatasyncSync, ftruncateSync, openSync, readSync, unlinkSync, writeSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { Scope } from "../harness/scope.mjs";
import { quantile } from "./costs.mjs";

/** As in the fixed-rate run of `cargo xtask bench --many-keys`. */
const WRITES_PER_S = 1500;
const RECORD = Buffer.alloc(1024, 1);
const PHASE_S = 15;
const FREED_GIB = 4;

const scope = new Scope();
const log = openSync(join(scope.folder, "log"), "w");
await measure("undisturbed");
fillAndFreePageCache();
await measure(`after freeing ${FREED_GIB} GiB`);
await scope.close();

/** Writes that are due share one sync, as in the WAL. Each counts from when it was due. */
async function measure(name) {
  const [began, delays] = [performance.now(), []];
  const nextDue = () => began + (delays.length * 1000) / WRITES_PER_S;
  while (delays.length < PHASE_S * WRITES_PER_S) {
    await sleep(1);
    const batchAt = performance.now();
    writeSync(log, RECORD, 0, RECORD.length, 0);
    fdatasyncSync(log);
    while (nextDue() <= batchAt) delays.push(performance.now() - nextDue());
  }
  console.log(`${name}: p99 ${quantile(delays, 0.99).toFixed(1)} ms, max ${Math.max(...delays).toFixed(0)} ms`);
}

/** The file is one hole, so the disk has nothing to read or discard. */
function fillAndFreePageCache() {
  const path = join(scope.folder, "hole");
  const [file, buffer] = [openSync(path, "w+"), Buffer.alloc(1 << 20)];
  ftruncateSync(file, FREED_GIB * 2 ** 30);
  while (readSync(file, buffer) > 0);
  closeSync(file);
  unlinkSync(path);
}
