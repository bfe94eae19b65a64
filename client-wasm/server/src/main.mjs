#!/usr/bin/env node
// The `holdfast` program of the npm package: starts a local store, or passes a subcommand to the binary.

import { findBinary } from "./binary.mjs";
import { launch } from "./launch.mjs";
import { startLocalStore } from "./local-store.mjs";
import { parseOptions, USAGE, UsageError } from "./options.mjs";
import { startSecuredStore } from "./secured-store.mjs";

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
    if (options.rules) await startSecuredStore(findBinary(), options, options.rules);
    else await startLocalStore(findBinary(), options);
  }
} catch (error) {
  console.error(`error: ${error instanceof Error ? error.message : error}`);
  if (error instanceof UsageError) console.error(`\n${USAGE}`);
  process.exitCode = error instanceof UsageError ? 2 : 1;
}
