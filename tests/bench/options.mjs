// The command line of a benchmark: the common options, the script's own, and the usage.
//
// A script describes each of its options with these fields:
// * `type` is a key of `TYPES`, and `help` is one line.
// * `default` applies if the option is absent, and `smoke` replaces that default in a smoke run.
// * `required` refuses a run without the option, and `choices` limits its values.
// * `multiple` makes the value a list. The option may then be repeated, and its `choices` may be joined by commas.
// * `alias` is another flag, `variable` an environment variable, and `positional` lets bare arguments stand for the option.

import { statSync } from "node:fs";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";

/** The fewest rounds whose median discards an outlier. */
export const ROUNDS_MIN = 3;

/** A mistake on the command line. Its message is one line. */
export class UsageError extends Error {}

/** The path of a program that `cargo build --release` makes. */
export const releaseBuildOf = (name) => fileURLToPath(new URL(`../../target/release/${name}`, import.meta.url));

const statusOf = (path) => statSync(path, { throwIfNoEntry: false });
const TYPES = {
  flag: { placeholder: "", accepts: () => true, convert: Boolean },
  text: { placeholder: "TEXT", accepts: () => true, convert: String },
  count: { placeholder: "N", expected: "a positive integer", accepts: (text) => /^[1-9]\d*$/.test(text), convert: Number },
  number: { placeholder: "X", expected: "a positive number", accepts: (text) => Number.isFinite(Number(text)) && Number(text) > 0, convert: Number },
  file: { placeholder: "FILE", expected: "an existing file", accepts: (text) => statusOf(text)?.isFile(), convert: resolve },
  folder: { placeholder: "DIR", expected: "an existing folder", accepts: (text) => statusOf(text)?.isDirectory(), convert: resolve },
};

/**
 * Returns the value of each option by its name, or only `{ help: true }`. Throws a `UsageError`.
 * `script` is `{ summary, rounds, startsNodes, options, check }`, where `check` may refuse a combination of values.
 */
export function parseOptions(script, args, environment = process.env) {
  const options = optionsOf(script);
  const given = readArguments(options, args);
  if (given.help) return { help: true };
  const values = {};
  for (const [name, option] of Object.entries(options)) {
    const fallback = given.smoke ? (option.smoke ?? option.default) : option.default;
    const fromEnvironment = (option.variable && environment[option.variable]) || undefined;
    values[name] = convert(name, option, given[name] ?? [fromEnvironment ?? fallback ?? []].flat());
  }
  if (values.rounds < ROUNDS_MIN && !values.smoke) {
    throw new UsageError(`--rounds must be at least ${ROUNDS_MIN} for a median; add --smoke to check only that the script runs`);
  }
  script.check?.(values);
  return values;
}

export function usageOf(script, command) {
  const options = Object.entries(optionsOf(script));
  const flags = options.map(([name, { type, choices, multiple }]) => `--${name} ${choices?.join(multiple ? "," : "|") ?? TYPES[type].placeholder}`);
  const width = Math.max(...flags.map((flag) => flag.length));
  const lines = options.map(([, option], at) => `  ${flags[at].padEnd(width)}  ${option.help}${notesOn(option)}`);
  return [`usage: node ${command} [OPTION...]`, "", script.summary, "", ...lines].join("\n");
}

function optionsOf({ rounds = ROUNDS_MIN, startsNodes = true, options }) {
  const binary = { type: "file", default: releaseBuildOf("node"), variable: "HOLDFAST_NODE_BIN", alias: "node", help: "The server to measure" };
  return {
    ...options,
    ...(startsNodes && { binary }),
    rounds: { type: "count", help: `Rounds of every measurement, at least ${ROUNDS_MIN} (default: ${rounds}, unless a measurement has its own)` },
    smoke: { type: "flag", help: "Check only that the script runs, with one round and small sizes" },
    help: { type: "flag", help: "Print this text" },
  };
}

/** Maps the name of each given option to a list of texts. */
function readArguments(options, args) {
  const flagsOf = (name) => [name, options[name].alias ?? []].flat();
  const kindOf = (name) => ({ type: options[name].type === "flag" ? "boolean" : "string", multiple: true });
  const names = Object.keys(options);
  const flags = Object.fromEntries(names.flatMap((name) => flagsOf(name).map((flag) => [flag, kindOf(name)])));
  let parsed;
  try {
    parsed = parseArgs({ args, options: flags, allowPositionals: names.some((name) => options[name].positional) });
  } catch (error) {
    // The first sentence names the mistake, and the others explain parseArgs.
    throw new UsageError(error.message.split(/\.\s/)[0]);
  }
  const textsOf = (name) => [...flagsOf(name).flatMap((flag) => parsed.values[flag] ?? []), ...(options[name].positional ? parsed.positionals : [])];
  return Object.fromEntries(names.map((name) => [name, textsOf(name)]).filter(([, texts]) => texts.length > 0));
}

function convert(name, { type, choices, multiple, required }, given) {
  const texts = multiple && choices ? [...new Set(given.flatMap((text) => text.split(",")))] : given;
  if (required && texts.length === 0) throw new UsageError(`--${name} is required`);
  if (!multiple && texts.length > 1) throw new UsageError(`--${name} is given more than once`);
  const values = texts.map((text) => {
    const isValid = choices ? choices.map(String).includes(String(text)) : TYPES[type].accepts(text);
    if (!isValid) throw new UsageError(`--${name} takes ${choices?.join(" or ") ?? TYPES[type].expected}, not "${text}"`);
    return TYPES[type].convert(text);
  });
  return multiple ? values : values[0];
}

function notesOn(option) {
  const defaults = [option.variable && `$${option.variable}`, option.default].filter(Boolean);
  const notes = [
    option.required && "required",
    defaults.length > 0 && `default: ${defaults.join(", or else ")}`,
    option.alias && `also --${option.alias}`,
    option.positional && "also positional",
  ].filter(Boolean);
  return notes.length > 0 ? ` (${notes.join("; ")})` : "";
}
