// Upgrades a three-node cluster on a real etcd from a released version to the working tree, one node at a time and
// under load. Run it after every change to a stored or wire format. A version that is not given is built. An upgrade
// ends at its first failed step, and the script then exits with 1.

import { parseArgs } from "node:util";

import { Scope } from "../browser/harness/scope.mjs";
import { within } from "../browser/harness/wait.mjs";
import { buildReleased, buildWorkingTree, WORKING_TREE_PACKAGE } from "./build.mjs";
import { upgradeOpenCluster } from "./open-cluster.mjs";
import { upgradeSecuredCluster } from "./secured-cluster.mjs";
import { installVersion } from "./version.mjs";

/** The released commits, newest first. */
const UPGRADES = { e7ac530: upgradeSecuredCluster, "29ac221": upgradeOpenCluster };
const COMMITS = Object.keys(UPGRADES);
const USAGE = `usage: node run.mjs [options]
  --from <commit>          the release to start from: ${COMMITS.join(" or ")} (default: the first)
  --full                   start from each release in turn
  --old-node <binary>      the binary of the release that --from names
  --old-package <folder>   its npm package's dist folder
  --node <binary>          the new binary
  --package <folder>       its npm package's dist folder (default: the working tree's)`;
const STEP_TIMEOUT_MS = 600_000;

const { values: options } = parseArgs({
  options: {
    from: { type: "string", default: COMMITS[0] },
    full: { type: "boolean", default: false },
    "old-node": { type: "string" },
    "old-package": { type: "string" },
    node: { type: "string" },
    package: { type: "string", default: WORKING_TREE_PACKAGE },
  },
});
if (!COMMITS.includes(options.from)) {
  console.error(USAGE);
  process.exit(1);
}

const current = { binary: options.node ?? buildWorkingTree().binary, packageFolder: options.package };
const counts = { passed: 0, failed: 0 };
for (const commit of options.full ? COMMITS : [options.from]) await upgradeFrom(commit);
console.log(`upgrade: ${counts.passed} passed, ${counts.failed} failed`);
process.exit(counts.failed === 0 ? 0 : 1);

async function upgradeFrom(commit) {
  const released = releasedSource(commit);
  const scope = new Scope();
  console.log(`from ${commit}`);
  try {
    await UPGRADES[commit]({
      scope,
      step,
      released: await installVersion(scope, "released", released),
      current: await installVersion(scope, "current", current),
    });
  } catch (error) {
    counts.failed += 1;
    console.error(scope.logs());
    console.error(error);
  }
  await scope.close();
}

function releasedSource(commit) {
  const [binary, packageFolder] = commit === options.from ? [options["old-node"], options["old-package"]] : [];
  const built = binary && packageFolder ? undefined : buildReleased(commit);
  return { binary: binary ?? built.binary, packageFolder: packageFolder ?? built.packageFolder };
}

/** Resolves to the result of `action`. */
async function step(name, action) {
  console.log(`step ${counts.passed + counts.failed + 1} at ${Math.round(process.uptime())} s: ${name}`);
  const result = await within(STEP_TIMEOUT_MS, name, action());
  counts.passed += 1;
  return result;
}
