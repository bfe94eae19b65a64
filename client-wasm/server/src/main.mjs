#!/usr/bin/env node
// The `holdfast` program of the npm package: starts a local store, or passes a subcommand to the binary.

import { findBinary } from "./binary.mjs";
import { launch } from "./launch.mjs";
import { parseOptions, startLocalStore, USAGE, UsageError } from "./local-store.mjs";

const args = process.argv.slice(2);
const [first] = args;

try {
  if (first !== undefined && (!first.startsWith("-") || first === "--version" || first === "-V")) {
    await launch(findBinary(), args);
  } else if (args.includes("--help") || args.includes("-h")) {
    console.log(`${USAGE}\n`);
    await launch(findBinary(), ["--help"]);
  } else {
    const options = parseOptions(args);
    await startLocalStore(findBinary(), options);
  }
} catch (error) {
  console.error(`error: ${error instanceof Error ? error.message : error}`);
  if (error instanceof UsageError) console.error(`\n${USAGE}`);
  process.exitCode = error instanceof UsageError ? 2 : 1;
}
