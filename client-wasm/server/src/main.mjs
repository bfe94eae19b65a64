#!/usr/bin/env node
// The `holdfast` program of the npm package: starts a local store, runs a command of the starter, or passes a subcommand to the binary.

import { findBinary } from "./binary.mjs";
import { create } from "./create/create.mjs";
import { deploy } from "./deploy/deploy.mjs";
import { dev } from "./dev.mjs";
import { launch } from "./launch.mjs";
import { startLocalStore } from "./local-store.mjs";
import { parseOptions, USAGE, UsageError } from "./options.mjs";
import { startSecuredStore } from "./secured-store.mjs";

const args = process.argv.slice(2);
const [first] = args;
const starterCommand = new Map(Object.entries({ create, dev, deploy })).get(first ?? "");
const wantsHelp = args.includes("--help") || args.includes("-h");

try {
  if (starterCommand) {
    if (wantsHelp) console.log(USAGE);
    else await starterCommand(args.slice(1));
  } else if (first !== undefined && (!first.startsWith("-") || first === "--version" || first === "-V")) {
    await launch(findBinary(), args);
  } else if (wantsHelp) {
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
