// The upgrade of a secured cluster with one encrypted node from 0.3.0, at feature level 4: its grants, site and joined uploads hold throughout.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { attempt, KEY, secret, writeKeys } from "../encryption/folders.mjs";
import { checkSample, hasJoinedUpload, revokeGrant, rewriteSample, TWO_PARTS, writeSample } from "../released/sample.mjs";
import { Access, PUBLIC_KEY } from "./access.mjs";
import { checkClients } from "./clients.mjs";
import { Deployment } from "./deployment.mjs";
import * as level from "./feature-level.mjs";
import { History } from "./history.mjs";
import { SharedFolders } from "./shared-folders.mjs";
import { testUpgradeFrom } from "./upgrade.mjs";

const RELEASED_LEVEL = 4;

testUpgradeFrom("82564f5b", async ({ scope, step, ...versions }) => {
  const { cluster, released, current } = await Deployment.startSecured(scope, versions);
  const { nodes } = cluster;
  const [encrypted, second, last] = nodes;
  await step("the released version encrypts a node", () => encrypt(released, encrypted).then(() => cluster.cli.untilHealthy()));
  const access = await step("the released version sets rules, an issuer and keys, and signs URLs", () => Access.create(released, nodes));
  const history = await step("the released version makes versions, a trash entry and locks", () => History.create(released, nodes));
  const sample = await step("the released version makes grants, a site and a joined upload", () => {
    const cliWith = (tokenFile) => released.signedIn({ tokenFile }).cli(nodes);
    return writeSample({ scope, node: encrypted, cli: released.cli(nodes), cliWith, issuer: access.issuer, partSizes: TWO_PARTS });
  });
  const folders = await SharedFolders.create({ released, current, nodes, issuer: access.issuer });
  const checkRename = await step("the released version shares a folder", () => folders.prepareRename());
  const apps = [released, current].map((version) => version.signedIn(access.appCredentials));

  async function checkEveryNode(expectedLevel = RELEASED_LEVEL) {
    await level.checkLevel(current, nodes, expectedLevel);
    await access.check(nodes);
    await history.check(current, nodes);
    for (const node of nodes) await checkSample(sample, node);
    assert(nodes.some(hasJoinedUpload));
  }
  const rewrite = (version, node) => rewriteSample(sample, { scope, node, cli: version.cli([node]) });

  await step("three released nodes serve both versions' clients", () => cluster.startLoad(apps));
  await step("every node serves everything", checkEveryNode);
  await step("upgrade the encrypted node", () => cluster.restart(encrypted, current));
  await step("every node still serves everything", checkEveryNode);
  await step("settings changed through a new node reach the released ones", () => access.checkRevocation(current, encrypted, nodes));
  await step("a new node deploys the site and joins an upload", () => rewrite(current, encrypted));
  await step("new clients work on the mixed cluster", () => checkClients(current, nodes));
  await step("a folder's delete ends its sharing on the mixed cluster", () => folders.checkDelete());
  await step("the mixed cluster renames only a folder without sharing", () => folders.checkMixedRename({ upgraded: encrypted, old: last }));
  await step("roll the encrypted node back", () => cluster.restart(encrypted, released));
  await step("released nodes serve what the new one wrote", checkEveryNode);
  for (const node of [encrypted, second]) await step(`upgrade ${node.name}`, () => cluster.restart(node, current));
  await step("the last released node deploys the site and joins an upload", () => rewrite(released, last));
  await step("new nodes serve what the released one wrote", checkEveryNode);
  await step("upgrade the last node", () => cluster.restart(last, current));
  await step("the level rises by itself", () => level.untilCurrentLevel(current, nodes));
  await step("every node serves everything at the new level", () => checkEveryNode(level.CURRENT_LEVEL));
  await step("the released version's sharing moves with its folder", checkRename);
  await step("the released CLI revokes the old grant", () => revokeGrant(sample, released.cli(nodes)));
  await step("the released CLI deploys the site", () => rewrite(released, second));
  await step("every node refuses the grant, and serves the new release", () => checkEveryNode(level.CURRENT_LEVEL));
  await step("old versions are restored, unlocked and purged", () => history.checkUndo(current, nodes));
  await step("released clients work on the upgraded cluster", () => checkClients(released, nodes));
  await step("the released binary refuses an upgraded folder", () =>
    cluster.restart(encrypted, current, () => level.checkFolderRefused(released, encrypted)),
  );
  await step("a released node with an empty folder does not join", async () =>
    level.checkJoinRefused(released, await cluster.createNode("node-4"), cluster.cli, PUBLIC_KEY),
  );
  await step("no call failed", () => cluster.load.stop());
  await step("no acknowledged write is lost", () => cluster.verify(apps));
});

async function encrypt({ binary }, node) {
  const folder = `${node.folder}-encrypted`;
  writeKeys(node.scope, secret());
  assert.equal(await node.stop(), 0);
  const { status, stderr } = await attempt(node.scope, binary, "folder", "encrypt", node.folder, folder, KEY);
  assert.equal(status, 0, stderr);
  assert.match(readFileSync(join(folder, "identity"), "utf8"), /format: 9/);
  Object.assign(node, { folder, flags: [...node.flags, KEY] });
  await node.start(binary);
}
