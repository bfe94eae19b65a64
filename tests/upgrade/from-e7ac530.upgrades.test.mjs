// The upgrade of a secured cluster from feature level 2: its settings, tokens, signed URLs and quotas hold throughout.

import { Access, PUBLIC_KEY } from "./access.mjs";
import { checkClients } from "./clients.mjs";
import { Deployment } from "./deployment.mjs";
import * as level from "./feature-level.mjs";
import { Hooks } from "./hooks.mjs";
import { Undo } from "./undo.mjs";
import { testUpgradeFrom } from "./upgrade.mjs";
import { Usage } from "./usage.mjs";

const RELEASED_LEVEL = 2;

testUpgradeFrom("e7ac530", async ({ scope, step, ...versions }) => {
  const { cluster, released, current } = await Deployment.startSecured(scope, versions);
  const { nodes, cli } = cluster;
  const [first, second, third] = nodes;

  const access = await step("the released version sets rules, an issuer and keys, and signs URLs", () => Access.create(released, nodes));
  const usage = await step("a user nearly fills a quota, and another leaves an upload unfinished", () => Usage.create(access, first));
  const undo = await step("the released version writes objects for the trash", () => Undo.create(released, nodes));
  const hooks = await step("the released version writes objects for a hook", () => Hooks.create(scope, released, nodes));
  const apps = [released, current].map((version) => version.signedIn(access.appCredentials));

  async function checkEveryNode() {
    await access.check(nodes);
    await usage.checkQuotas(nodes);
  }

  async function checkMixed(upgraded, running = nodes) {
    await level.checkLevel(current, upgraded, RELEASED_LEVEL);
    await access.check(running);
    await usage.checkQuotas(running);
    await usage.checkTotals(current, upgraded);
    await usage.checkUploadsNotListed(current, upgraded);
  }

  await step("three released nodes serve both versions' clients, which send tokens", () => cluster.startLoad(apps));
  await step("three released nodes enforce the rules and quotas", checkEveryNode);
  await step("upgrade node 1", () => cluster.restart(first, current));
  await step("one new node: level 2; rules, quotas and du work; no list of uploads", () => checkMixed([first]));
  await step("settings changed through a new node reach the released ones", () => access.checkRevocation(current, first, nodes));
  await step("upgrade node 2", () => cluster.restart(second, current));
  await step("two new nodes: the same", () => checkMixed([first, second]));
  await step("the trash setting is refused on the mixed cluster", () => undo.checkRefused(current, nodes));
  await step("hooks are refused on the mixed cluster", () => hooks.checkRefused(current, nodes));
  await step("new clients work on the mixed cluster", () => checkClients(current, nodes));
  await step("upgrade node 3; the same while it is down", () =>
    cluster.restart(third, current, () => checkMixed([first, second], [first, second])),
  );
  await step("the level rises by itself", () => level.untilCurrentLevel(current, nodes));
  await step("three new nodes enforce the rules and quotas", checkEveryNode);
  await step("every node answers du", () => usage.checkTotals(current, nodes));
  await step("the upload from before the upgrade resumes, and every node lists it", () => usage.checkResumedUploadListed(current, nodes));
  await step("objects from before the upgrade are overwritten, deleted and brought back", () => undo.checkBroughtBack(released, current, nodes));
  await step("a hook delivers the writes of released clients", () => hooks.checkDelivered(released, current, nodes));
  await step("released clients work on the upgraded cluster", () => checkClients(released, nodes));
  await step("new clients work on the upgraded cluster", () => checkClients(current, nodes));
  for (const node of nodes) {
    await step(`the released binary refuses the folder of ${node.name}`, () =>
      cluster.restart(node, current, () => level.checkFolderRefused(released, node)),
    );
  }
  await step("a released node with an empty folder does not join", async () =>
    level.checkJoinRefused(released, await cluster.createNode("node-4"), cli, PUBLIC_KEY),
  );
  await step("after those restarts, rules, quotas and du still hold", async () => {
    await checkEveryNode();
    await usage.checkTotals(current, nodes);
  });
  await step("no call failed", () => cluster.load.stop());
  await step("no acknowledged write is lost", () => cluster.verify(apps));
});
