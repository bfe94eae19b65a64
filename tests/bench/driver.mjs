// The driver of the benchmark scripts. It runs named sides in alternating order, and reports medians of at least three rounds.
//
// A side is a function that takes the round's number, from 1, and resolves to a sample. The scripts own the workloads.

import assert from "node:assert/strict";
import { relative } from "node:path";

import { selectBinary } from "../harness/settings.mjs";
import { parseOptions, ROUNDS_MIN, UsageError, usageOf } from "./options.mjs";
import { pairedRatios } from "./statistics.mjs";
import { formatRatio, formatSamples, Tables } from "./table.mjs";

const SMOKE_CAPTION = "Smoke run: these figures mean nothing.";
const USAGE_EXIT_CODE = 2;

export class Benchmark {
  #rounds;
  #tables;

  /** Exits after `--help` or a usage error. `parseOptions` describes `script`. The harness then starts `--binary` by default. */
  static fromCommandLine(script) {
    const usage = usageOf(script, relative(".", process.argv[1]));
    let options;
    try {
      options = parseOptions(script, process.argv.slice(2));
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      console.error(`error: ${error.message}\n${usage}`);
      process.exit(USAGE_EXIT_CODE);
    }
    if (options.help) {
      console.log(usage);
      process.exit(0);
    }
    if (options.binary) selectBinary(options.binary);
    return new Benchmark(options, { rounds: script.rounds });
  }

  /** `rounds` is the script's default, and `write` takes a line of output. */
  constructor(options, { rounds = ROUNDS_MIN, write } = {}) {
    this.options = options;
    this.#rounds = rounds;
    this.#tables = new Tables({ caption: options.smoke ? SMOKE_CAPTION : undefined, write });
  }

  /** How many rounds a measurement gets whose own default is `rounds`. */
  roundCount(rounds = this.#rounds) {
    const count = this.options.rounds ?? (this.options.smoke ? 1 : rounds);
    assert(count >= ROUNDS_MIN || this.options.smoke, `a median needs at least ${ROUNDS_MIN} rounds`);
    return count;
  }

  /** Chooses a size of the workload. */
  size({ full, smoke }) {
    return this.options.smoke ? smoke : full;
  }

  /**
   * Runs every side once a round, and resolves to each side's samples by its name. `warmUp` adds a round 0, whose samples are
   * dropped. `beforeRound` and `afterRound` take the round's number.
   */
  async alternate(sides, { rounds, warmUp = false, beforeRound, afterRound } = {}) {
    const count = this.roundCount(rounds);
    const names = Object.keys(sides);
    const samples = Object.fromEntries(names.map((name) => [name, []]));
    for (let round = warmUp ? 0 : 1; round <= count; round++) {
      await beforeRound?.(round);
      for (const name of inOrderOfRound(names, round)) {
        const sample = await sides[name](round);
        if (round > 0) samples[name].push(sample);
      }
      await afterRound?.(round);
    }
    return samples;
  }

  /** Resolves to the samples of a measurement with only one side. */
  async repeat(measure, options) {
    return (await this.alternate({ measure }, options)).measure;
  }

  /** Alternates two sides whose samples are numbers, and prints their comparison. */
  async compare(name, sides, options) {
    this.printComparison(name, await this.alternate(sides, options));
  }

  /** Prints the samples of two sides, and the paired ratio of the first to the second. */
  printComparison(name, samples) {
    const [first, second] = Object.keys(samples);
    const ratios = pairedRatios(samples[first], samples[second]);
    this.printSamples(name, samples, { [`${first} ÷ ${second}`]: formatSamples(ratios, formatRatio) });
  }

  /** Prints a row with the median and quartiles of each list in `samples`, followed by the texts in `cells`. */
  printSamples(name, samples, cells) {
    const summaries = Object.entries(samples).map(([column, values]) => [column, formatSamples(values)]);
    this.printRow({ "Median (quartiles)": name, ...Object.fromEntries(summaries), ...cells, Rounds: Object.values(samples)[0].length });
  }

  /** `cells` maps each column's title to its text. */
  printRow(cells) {
    this.#tables.printRow(cells);
  }
}

/** Reverses every other round, so that no side always runs in the wake of another. */
export const inOrderOfRound = (sides, round) => (round % 2 ? sides : sides.toReversed());

/** Resolves to the seconds that `action` takes. */
export async function secondsOf(action) {
  const began = performance.now();
  await action();
  return (performance.now() - began) / 1000;
}
