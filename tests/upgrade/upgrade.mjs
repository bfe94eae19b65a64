// Declares a test that upgrades a three-node cluster on a real etcd from a release to the working tree, one node at a time
// and under load. Run `cargo xtask soak upgrades` after every change to a stored or wire format.

import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { binary } from "../harness/settings.mjs";
import { within } from "../harness/wait.mjs";
import { buildReleased, WORKING_TREE_PACKAGE } from "./build.mjs";
import { installVersion } from "./version.mjs";

const STEP_TIMEOUT_MS = 600_000;

export function testUpgradeFrom(commit, upgrade) {
  test(`a rolling upgrade from ${commit}`, async (t) => {
    const scope = Scope.of(t);
    const released = await installVersion(scope, "released", buildReleased(commit, scope.folder));
    const current = await installVersion(scope, "current", { binary, packageFolder: WORKING_TREE_PACKAGE });
    await upgrade({ scope, step, released, current });
  });
}

/** Unlike a subtest, a step has a result, and its failure ends the upgrade. */
function step(name, action) {
  console.error(`at ${Math.round(process.uptime())} s: ${name}`);
  return within(STEP_TIMEOUT_MS, name, action());
}
