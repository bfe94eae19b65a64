// Runs the scenarios in watch/ in Chromium and Firefox, against three secured nodes behind nginx. Exits with 1 if any fails.

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { Scope } from "./harness/scope.mjs";
import { within } from "./harness/wait.mjs";
import { launchChromium, launchFirefox } from "./watch/browsers.mjs";
import { deploy } from "./watch/deployment.mjs";
import * as everydayCalls from "./watch/everyday-calls.mjs";
import * as limits from "./watch/limits.mjs";
import * as listings from "./watch/listings.mjs";
import * as users from "./watch/users.mjs";

const SCENARIO_TIMEOUT_MS = 120_000;

const concurrent = { ...listings.scenarios, ...everydayCalls.scenarios, ...users.scenarios, ...limits.scenarios };
const inNodejs = { ...listings.nodeScenarios, ...limits.nodeScenarios };
const names = Object.keys({ ...concurrent, ...inNodejs, ...listings.exclusiveScenarios });
const { values, positionals } = parseArgs({ allowPositionals: true, options: { node: { type: "string" } } });
assert(values.node && positionals.every((name) => names.includes(name)), `usage: node watch.mjs --node <binary> [${names.join(" ")}]`);

const [scope, binary] = [new Scope(), resolve(values.node)];
const [deployment, chromium, firefox] = await Promise.all([deploy(scope, binary), launchChromium(scope), launchFirefox(scope)]);
const pages = Object.entries({ chromium: await chromium.newPage(), firefox: await firefox.newPage() });
const counts = { passed: 0, failed: 0 };

await Promise.all(pages.map(([client, page]) => run(concurrent, client, page)));
for (const [client, page] of pages) await run(listings.exclusiveScenarios, client, page);
await run(inNodejs, "nodejs");

if (counts.failed > 0) console.log(scope.logs());
await scope.close();
console.log(`watch: ${counts.passed} passed, ${counts.failed} failed`);
process.exit(counts.failed === 0 ? 0 : 1);

async function run(scenarios, client, page) {
  for (const [name, scenario] of Object.entries(scenarios)) {
    if (positionals.length > 0 && !positionals.includes(name)) continue;
    const [bucket, started] = [`${client}-${name}`, performance.now()];
    try {
      if (page) await deployment.load(page, bucket);
      await within(SCENARIO_TIMEOUT_MS, name, scenario({ ...deployment, scope, binary, page, admin: deployment.admin(bucket) }));
      counts.passed += 1;
      console.log(`ok   ${client} ${name} (${Math.round((performance.now() - started) / 1000)} s)`);
    } catch (error) {
      counts.failed += 1;
      console.log(`FAIL ${client} ${name}\n${error.stack}`);
    }
  }
}
