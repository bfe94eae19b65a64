// The benchmark driver, with sides that measure nothing.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { Scope } from "../harness/scope.mjs";
import { Benchmark } from "./driver.mjs";
import { parseOptions, UsageError } from "./options.mjs";
import { byFigure, median, quantile } from "./statistics.mjs";

const FILE = fileURLToPath(import.meta.url);
const OTHER_FILE = process.execPath;
const SCRIPT = {
  options: {
    seconds: { type: "number", default: 4, smoke: 0.5 },
    parts: { type: "text", choices: ["a", "b", "c"], multiple: true, positional: true },
  },
};

const parse = (...args) => parseOptions(SCRIPT, args, { HOLDFAST_NODE_BIN: FILE });
const sideOf = (samples) => (round) => samples[round - 1];

test("every other round reverses the sides, and the warm-up is dropped", async () => {
  const calls = [];
  const record = (name) => (round) => {
    calls.push(`${name}${round}`);
    return round;
  };
  const sides = { a: record("a"), b: record("b"), c: record("c") };
  const samples = await new Benchmark({}).alternate(sides, { warmUp: true, beforeRound: record("<"), afterRound: record(">") });
  assert.equal(calls.join(" "), "<0 c0 b0 a0 >0 <1 a1 b1 c1 >1 <2 c2 b2 a2 >2 <3 a3 b3 c3 >3");
  assert.deepEqual(samples, { a: [1, 2, 3], b: [1, 2, 3], c: [1, 2, 3] });
});

test("--rounds overrides --smoke, a measurement's default and the script's", () => {
  const script = { rounds: 7 };
  assert.equal(new Benchmark(parse(), script).roundCount(), 7);
  assert.equal(new Benchmark(parse(), script).roundCount(15), 15);
  assert.equal(new Benchmark(parse("--rounds=4"), script).roundCount(15), 4);
  assert.equal(new Benchmark(parse("--smoke"), script).roundCount(15), 1);
  assert.equal(new Benchmark(parse("--smoke", "--rounds=2"), script).roundCount(15), 2);
});

test("fewer than three rounds are refused, from the command line and from a script", async () => {
  assert.throws(() => parse("--rounds=2"), /--rounds must be at least 3/);
  await assert.rejects(new Benchmark({}).repeat(() => 0, { rounds: 2 }), /at least 3 rounds/);
});

test("medians and quantiles sort by number", () => {
  assert.equal(median([100, 9, 20]), 20);
  assert.equal(median([100, 9, 20, 30]), 25);
  assert.deepEqual([0.25, 0.75, 1].map((share) => quantile([50, 4, 300, 20, 1], share)), [4, 50, 300]);
  assert.deepEqual(byFigure([{ a: 1, b: 9 }, { a: 3, b: 7 }, { a: 2, b: 8 }], median), { a: 2, b: 8 });
});

test("a comparison prints the median of the rounds' ratios, and rows with equal columns share a table", async () => {
  const lines = [];
  const bench = new Benchmark({}, { write: (line) => lines.push(line) });
  await bench.compare("put", { new: sideOf([10, 20, 3000]), old: sideOf([5, 40, 1000]) });
  await bench.compare("get", { new: () => 0.12345, old: () => 0 });
  assert.equal(lines.join("\n"), `
| Median (quartiles) | new | old | new ÷ old | Rounds |
|---|---|---|---|---|
| put | 20 (10 to 3,000) | 40 (5 to 1,000) | 2.00 (0.50 to 3.00) | 3 |
| get | 0.123 (0.123 to 0.123) | 0 (0 to 0) | n/a (n/a to n/a) | 3 |`);
});

test("options come from flags, aliases, positionals, the environment and defaults", () => {
  assert.equal(parse().binary, FILE);
  assert.equal(parse("--node", OTHER_FILE).binary, OTHER_FILE);
  assert.deepEqual(parse("--parts=a,b", "c").parts, ["a", "b", "c"]);
  assert.equal(parse().seconds, 4);
  assert.equal(parse("--smoke").seconds, 0.5);
  assert.equal(parse("--smoke", "--seconds=2").seconds, 2);
});

test("a bad option is a usage error of one line", () => {
  for (const args of [["--what"], ["--rounds"], ["--rounds", "-3"], ["--rounds=3.5"], ["--seconds=0"], ["--seconds=1", "--seconds=2"], ["d"], [`--binary=${FILE}.absent`]]) {
    assert.throws(() => parse(...args), (error) => error instanceof UsageError && !error.message.includes("\n"), args.join(" "));
  }
  assert.throws(() => parseOptions({ options: { baseline: { type: "file", required: true } } }, []), /--baseline is required/);
});

test("a script prints its usage, labels a smoke run, and hands --binary to the harness", (t) => {
  const script = join(Scope.of(t).folder, "script.mjs");
  writeFileSync(script, `
    import { Benchmark } from "${new URL("driver.mjs", import.meta.url)}";
    import { binary } from "${new URL("../harness/settings.mjs", import.meta.url)}";
    Benchmark.fromCommandLine({ summary: "An example." }).printRow({ binary });`);
  const run = (...args) => spawnSync(process.execPath, [script, `--binary=${FILE}`, ...args], { encoding: "utf8" });
  const refused = run("--rounds=1");
  assert.equal(refused.status, 2);
  assert.match(refused.stderr, /^error: --rounds must be at least 3.*\nusage: /);
  assert.match(run("--help").stdout, /^usage: .*An example\./s);
  assert.equal(run().stdout, `\n| binary |\n|---|\n| ${FILE} |\n`);
  assert.match(run("--smoke").stdout, /these figures mean nothing/);
});
