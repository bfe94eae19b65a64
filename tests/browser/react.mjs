// Runs the scenarios of holdfast/react, holdfast/uppy and holdfast/next in Chromium, against one secured node.

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { Results } from "./harness/scenarios.mjs";
import { Scope } from "./harness/scope.mjs";
import { deploy } from "./react/deployment.mjs";
import * as hooks from "./react/hooks.mjs";
import * as next from "./react/next.mjs";
import * as peers from "./react/peers.mjs";
import * as uploads from "./react/uploads.mjs";
import * as uppy from "./react/uppy.mjs";
import * as users from "./react/users.mjs";

const SCENARIO_TIMEOUT_MS = 180_000;
/** These depend on how React schedules and hydrates, so they run under React 18 too. */
const ALSO_REACT_18 = ["album", "hydration", "changed-arguments", "next-user"];

const scenarios = Object.assign({}, ...[hooks, users, uploads, uppy, next, peers].map((file) => file.scenarios));
const names = Object.keys(scenarios);
const options = { node: { type: "string" }, screenshots: { type: "string" } };
const { values, positionals } = parseArgs({ allowPositionals: true, options });
const usage = `usage: node react.mjs --node <binary> [--screenshots <folder>] [${names.join(" ")}]`;
assert(values.node && positionals.every((name) => names.includes(name)), usage);

const [shared, results] = [new Scope(), new Results()];
const deployment = await deploy(shared, resolve(values.node), values.screenshots);
for (const name of positionals.length > 0 ? positionals : names) {
  for (const react of ALSO_REACT_18.includes(name) ? [19, 18] : [19]) {
    await results.run(react === 19 ? name : `${name}, React 18`, SCENARIO_TIMEOUT_MS, async ({ scope, note }) => {
      const context = await deployment.contextOf(scope, `${name}-${react}`, react);
      await scenarios[name]({ ...context, scope, note });
      assert.deepEqual(context.complaints, [], "React or the page complained");
    });
  }
}
await shared.close();
results.exit("react");
