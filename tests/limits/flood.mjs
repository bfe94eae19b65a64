// Floods every RPC and route of a secured node on loopback as one account, and checks that other users are served and
// that memory stays within the budgets. Every scenario starts its own node. Exits with 1 if any fails.

import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { Results } from "../browser/harness/scenarios.mjs";
import * as connections from "./connections.mjs";
import * as earlyRefusal from "./early-refusal.mjs";
import * as isolation from "./isolation.mjs";

const USAGE = `usage: node flood.mjs --node <binary> [options] [scenario...]
  --full           flood each route with a crowd of each misuse in turn, instead of a few of all at once
  --only <text>    send only the waves whose name contains this, such as "Objects/Put"
  --verbose        print what each wave sent and held`;

/** A scenario mostly waits for its node, so two overlap well. */
const CONCURRENCY = 2;
const scenarios = { ...isolation.scenarios, ...connections.scenarios, ...earlyRefusal.scenarios };

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    node: { type: "string" },
    full: { type: "boolean", default: false },
    only: { type: "string", default: "" },
    verbose: { type: "boolean", default: false },
  },
});
if (!options.node || positionals.some((name) => !Object.hasOwn(scenarios, name))) {
  console.error(`${USAGE}\nscenarios: ${Object.keys(scenarios).join(" ")}`);
  process.exit(1);
}

const queue = positionals.length > 0 ? positionals : Object.keys(scenarios);
const timeoutMs = (options.full ? 60 : 10) * 60_000;
const results = new Results();
await Promise.all(Array.from({ length: CONCURRENCY }, drain));
results.exit("flood");

async function drain() {
  while (queue.length > 0) {
    const name = queue.shift();
    await results.run(name, timeoutMs, (test) => scenarios[name]({ ...test, ...options, binary: resolve(options.node) }));
  }
}
