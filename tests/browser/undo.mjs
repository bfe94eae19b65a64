// The package's calls for versions, the trash, locks and expiry, against a secured node. Exits with 1 if any scenario fails.

import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { Results } from "./harness/scenarios.mjs";
import { Scope } from "./harness/scope.mjs";
import { deploy } from "./undo/deployment.mjs";
import * as locks from "./undo/locks.mjs";
import * as manual from "./undo/manual.mjs";
import * as refusals from "./undo/refusals.mjs";
import * as rewind from "./undo/rewind.mjs";
import * as trash from "./undo/trash.mjs";
import * as versions from "./undo/versions.mjs";

const SCENARIO_TIMEOUT_MS = 300_000;
/** They run at once, each as a user of its own. */
const SCENARIOS = { ...versions, ...trash, ...rewind, ...locks, ...refusals, ...manual };

const { values: options, positionals } = parseArgs({ allowPositionals: true, options: { node: { type: "string" } } });
const names = Object.keys(SCENARIOS);
if (!options.node || positionals.some((name) => !names.includes(name))) {
  console.error(`usage: node undo.mjs --node <binary> [scenario...]\nscenarios: ${names.join(" ")}`);
  process.exit(1);
}

const [scope, results] = [new Scope(), new Results()];
const deployment = await deploy(scope, resolve(options.node));
const run = (name) => results.run(name, SCENARIO_TIMEOUT_MS, (test) => SCENARIOS[name]({ ...test, ...deployment.forUser(name) }));
await Promise.all((positionals.length > 0 ? positionals : names).map(run));
await scope.close();
results.exit("undo");
