// Upgrades a three-node cluster on a real etcd from the released version to the working tree, one node at a time and
// under load. Run it after every change to a stored or wire format. It is not part of CI, because it builds twice.
//
// usage: node tests/upgrade/run.mjs [--old-node <binary> --old-package <dist>] [--new-node <binary>] [--new-package <dist>]
//
// A version that is not given is built. Exits with 1 at the first failed step.

import assert from "node:assert/strict";
import { parseArgs } from "node:util";

import { StorageNode, startCluster } from "../browser/harness/cluster.mjs";
import { Scope } from "../browser/harness/scope.mjs";
import { within } from "../browser/harness/wait.mjs";
import { buildReleased, buildWorkingTree, WORKING_TREE_PACKAGE } from "./build.mjs";
import { checkClients } from "./clients.mjs";
import { startEtcd } from "./etcd.mjs";
import * as level from "./feature-level.mjs";
import { Load } from "./load.mjs";
import { installVersion } from "./version.mjs";

const STEP_TIMEOUT_MS = 600_000;

const sources = resolveSources();
const scope = new Scope();
let passed = 0;
let failed = 0;
try {
  await upgrade(
    await installVersion(scope, "released", sources.released),
    await installVersion(scope, "current", sources.current),
  );
} catch (error) {
  failed = 1;
  console.error(scope.logs());
  console.error(error);
}
await scope.close();
console.log(`upgrade: ${passed} passed, ${failed} failed`);
process.exit(failed);

function resolveSources() {
  const names = ["old-node", "old-package", "new-node", "new-package"];
  const { values } = parseArgs({ options: Object.fromEntries(names.map((name) => [name, { type: "string" }])) });
  const built = values["old-node"] && values["old-package"] ? undefined : buildReleased();
  return {
    released: {
      binary: values["old-node"] ?? built.binary,
      packageFolder: values["old-package"] ?? built.packageFolder,
    },
    current: {
      binary: values["new-node"] ?? buildWorkingTree().binary,
      packageFolder: values["new-package"] ?? WORKING_TREE_PACKAGE,
    },
  };
}

async function upgrade(released, current) {
  const flags = [`--etcd=${await startEtcd(scope)}`, `--join-delay-s=${level.JOIN_DELAY_S}`];
  const nodes = await startCluster(scope, released.binary, () => flags);
  const [first, second, third] = nodes;
  const cli = current.cli(nodes);
  const load = await Load.start([released, current], nodes);

  async function restart(node, version, whileStopped) {
    assert.equal(await node.stop(), 0, `${node.name} did not stop cleanly`);
    await load.advance();
    await whileStopped?.();
    await node.start(version.binary);
    await cli.untilHealthy();
    await load.advance();
  }

  await step("three released nodes serve both versions' clients", () => load.advance());
  await step("upgrade node 1", () => restart(first, current));
  await step("one new node: level 1, stored headers refused", () => level.checkLevelOne(current, [first]));
  await step("upgrade node 2", () => restart(second, current));
  await step("two new nodes: level 1, stored headers refused", () => level.checkLevelOne(current, [first, second]));
  await step("new clients work on the mixed cluster", () => checkClients(current, nodes));
  await step("the released binary refuses node 2's folder, which still opens afterwards", () =>
    restart(second, current, () => level.checkFolderRefused(released, second)),
  );
  await step("upgrade node 3; the level stays 1 while it is down", () =>
    restart(third, current, () => level.checkLevelOne(current, [first, second])),
  );
  await step("the level rises to 2 by itself", () => level.untilLevelTwo(current, nodes));
  await step("every node stores and serves headers", () => level.checkHeadersStored(nodes));
  await step("released clients work on the upgraded cluster", () => checkClients(released, nodes));
  await step("released clients read objects that have headers", () => level.checkNewRecordsReadable(released, nodes));
  await step("new clients work on the upgraded cluster", () => checkClients(current, nodes));
  for (const node of nodes) {
    await step(`the released binary refuses the folder of ${node.name}`, () =>
      restart(node, current, () => level.checkFolderRefused(released, node)),
    );
  }
  await step("a released node with an empty folder does not join", async () =>
    level.checkJoinRefused(released, await StorageNode.create(scope, "node-4", flags), cli),
  );
  await step("no call failed", () => load.stop());
  await step("no acknowledged write is lost", async () => {
    for (const version of [released, current]) await load.verify(version.store(nodes));
    await level.checkHeadersServed(nodes);
    await cli.run("cluster", "scrub");
  });
  console.log(`load: ${load.summary()}`);
}

async function step(name, action) {
  console.log(`step ${passed + 1}: ${name}`);
  await within(STEP_TIMEOUT_MS, name, action());
  passed++;
}
