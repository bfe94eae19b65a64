// The upgrade of a cluster without secrets from feature level 1, which has no stored headers.

import { checkClients } from "./clients.mjs";
import { Deployment } from "./deployment.mjs";
import * as level from "./feature-level.mjs";
import { Undo } from "./undo.mjs";
import { testUpgradeFrom } from "./upgrade.mjs";

testUpgradeFrom("29ac221", async ({ scope, released, current, step }) => {
  const cluster = await Deployment.start(scope, released, current);
  const { nodes, cli } = cluster;
  const [first, second, third] = nodes;

  await step("three released nodes serve both versions' clients", () => cluster.startLoad([released, current]));
  const undo = await step("the released version writes objects for the trash", () => Undo.create(released, nodes));
  await step("upgrade node 1", () => cluster.restart(first, current));
  await step("one new node: level 1, stored headers refused", () => level.checkLevelOne(current, [first]));
  await step("upgrade node 2", () => cluster.restart(second, current));
  await step("two new nodes: level 1, stored headers refused", () => level.checkLevelOne(current, [first, second]));
  await step("the trash setting is refused on the mixed cluster", () => undo.checkRefused(current, nodes));
  await step("new clients work on the mixed cluster", () => checkClients(current, nodes));
  await step("the released binary refuses node 2's folder, which still opens afterwards", () =>
    cluster.restart(second, current, () => level.checkFolderRefused(released, second)),
  );
  await step("upgrade node 3; the level stays 1 while it is down", () =>
    cluster.restart(third, current, () => level.checkLevelOne(current, [first, second])),
  );
  await step("the level rises by itself", () => level.untilCurrentLevel(current, nodes));
  await step("every node stores and serves headers", () => level.checkHeadersStored(nodes));
  await step("objects from before the upgrade are overwritten, deleted and brought back", () => undo.checkBroughtBack(released, current, nodes));
  await step("released clients work on the upgraded cluster", () => checkClients(released, nodes));
  await step("released clients read objects that have headers", () => level.checkNewRecordsReadable(released, nodes));
  await step("new clients work on the upgraded cluster", () => checkClients(current, nodes));
  for (const node of nodes) {
    await step(`the released binary refuses the folder of ${node.name}`, () =>
      cluster.restart(node, current, () => level.checkFolderRefused(released, node)),
    );
  }
  await step("a released node with an empty folder does not join", async () =>
    level.checkJoinRefused(released, await cluster.createNode("node-4"), cli),
  );
  await step("no call failed", () => cluster.load.stop());
  await step("no acknowledged write is lost", async () => {
    await level.checkHeadersServed(nodes);
    await cluster.verify([released, current]);
  });
});
