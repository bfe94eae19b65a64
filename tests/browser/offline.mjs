// Runs the scenarios in offline/ in Chromium, against three nodes that each lie behind a shaped link. Exits with 1 if any fails.

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { Results } from "./harness/scenarios.mjs";
import { Scope } from "./harness/scope.mjs";
import { deploy } from "./offline/deployment.mjs";
import * as outages from "./offline/outages.mjs";
import * as progress from "./offline/progress.mjs";
import * as tabs from "./offline/tabs.mjs";

const SCENARIO_TIMEOUT_MS = 120_000;
/** Scenarios mostly wait, and share neither links nor connections. */
const CONCURRENCY = 3;

const scenarios = { ...tabs.scenarios, ...progress.scenarios, ...outages.scenarios };
const names = Object.keys(scenarios);
const options = { node: { type: "string" }, "outage-seconds": { type: "string", default: "3" } };
const { values, positionals } = parseArgs({ allowPositionals: true, options });
const outageMs = 1_000 * Number(values["outage-seconds"]);
assert(
  values.node && outageMs > 0 && outageMs <= 60_000 && positionals.every((name) => names.includes(name)),
  `usage: node offline.mjs --node <binary> [--outage-seconds 1..60] [${names.join(" ")}]`,
);

const [shared, results] = [new Scope(), new Results()];
const enter = await deploy(shared, resolve(values.node));
const queue = (positionals.length > 0 ? positionals : names).values();
await Promise.all(Array.from({ length: CONCURRENCY }, async () => {
  for (const name of queue) {
    await results.run(name, SCENARIO_TIMEOUT_MS, async ({ scope, note }) => scenarios[name]({ ...await enter(scope, name), note, outageMs }));
  }
}));
await shared.close();
results.exit("offline");
