// Which cells of the S3 benchmark count as worse than the baseline, and which peer as the best.

import assert from "node:assert/strict";
import { test } from "node:test";

import { printReport } from "./report.mjs";

/** Returns the rows of the rate and of the CPU time, for targets that measure the same value in both. */
function rowsOf(values, options) {
  const sampleOf = ([target, value]) => ({ target, workload: "put", unit: "MiB", per_second: value, cpu_us: value, written_kib: 1 });
  const rows = [];
  printReport({ printRow: (row) => rows.push(row) }, Object.entries(values).map(sampleOf), options);
  return { rate: rows.find((row) => row["Per second"]), cpu: rows.find((row) => row["Server CPU, µs per request or MiB"]) };
}

test("a lower rate or a higher cost is marked beyond 10 %", () => {
  const marksAt = (value) => {
    const rows = rowsOf({ s3: value, "s3-baseline": 100 }, { stores: ["s3"], hasBaseline: true });
    return Object.keys(rows).filter((figure) => rows[figure]["s3 ÷ baseline"].includes("worse"));
  };
  assert.deepEqual([89, 91, 109, 111].map(marksAt), [["rate"], [], [], ["cpu"]]);
});

test("the best peer has the highest rate or the lowest cost, and a workload that a store lacks leaves its cells empty", () => {
  const { rate, cpu } = rowsOf({ s3: 100, garage: 50, minio: 80 }, { stores: ["s3", "native", "garage", "minio"] });
  assert.deepEqual([rate["Best peer"], rate["s3 ÷ best peer"]], ["minio", "1.25"]);
  assert.deepEqual([cpu["Best peer"], cpu["s3 ÷ best peer"]], ["garage", "2.00"]);
  assert.deepEqual([rate.native, rate["native ÷ best peer"]], ["", ""]);
});
