// The upgrade of a secured cluster from 0.2.0, within feature level 3: its versions, locks, hooks and access settings hold throughout.

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";

import { ALLOW_LOOPBACK, Hook } from "../hooks/harness/hook.mjs";
import { answerWith } from "../hooks/harness/receiver.mjs";
import { Access } from "./access.mjs";
import { checkClients } from "./clients.mjs";
import { Deployment } from "./deployment.mjs";
import { checkLevel } from "./feature-level.mjs";
import { History } from "./history.mjs";
import { testUpgradeFrom } from "./upgrade.mjs";
import { Usage } from "./usage.mjs";

const LEVEL = 3;

testUpgradeFrom("f72ff34d", async ({ scope, step, ...versions }) => {
  const { cluster, released, current } = await Deployment.startSecured(scope, versions, [ALLOW_LOOPBACK]);
  const { nodes } = cluster;
  const access = await step("the released version sets rules, an issuer and keys, and signs URLs", () => Access.create(released, nodes));
  const usage = await step("a user nearly fills a quota, and another leaves an upload unfinished", () => Usage.create(access, nodes[0]));
  const history = await step("the released version makes versions, a trash entry and locks", () => History.create(released, nodes));
  const { live, failing } = await step("the released version sets two hooks", () => createHooks(scope, released.cli(nodes)));
  const apps = [released, current].map((version) => version.signedIn(access.appCredentials));
  const events = {};

  async function checkEveryNode(stage) {
    await checkLevel(current, nodes, LEVEL);
    await access.check(nodes);
    await usage.checkQuotas(nodes);
    await usage.checkTotals(current, nodes);
    await history.check(current, nodes);
    for (const node of nodes) {
      const key = `${stage}/${node.name}`;
      await released.store([node], { bucket: live.bucket, endpointsOnly: true }).put(key, "x");
      events[key] = "created";
    }
    await live.assertDelivers(events);
  }

  await step("three released nodes serve both versions' clients", () => cluster.startLoad(apps));
  await step("rules, quotas, versions, locks and hooks work", () => checkEveryNode("released"));
  await step("the failing hook has a backlog", () => failing.untilAttempted());
  for (const node of nodes) {
    await step(`upgrade ${node.name}`, () => cluster.restart(node, current));
    await step("rules, quotas, versions, locks and hooks still work", () => checkEveryNode(node.name));
    if (node !== nodes[0]) continue;
    await step("settings changed through a new node reach the released ones", () => access.checkRevocation(current, node, nodes));
    await step("new clients work on the mixed cluster", () => checkClients(current, nodes));
  }
  await step("the backlog is delivered, signed with the old secret", () => checkBacklog(failing, events));
  await step("the upload from before the upgrade resumes", () => usage.checkResumedUploadListed(current, nodes));
  await step("the released package reads the versions", () => history.check(released, nodes));
  await step("old versions are restored, unlocked and purged", () => history.checkUndo(current, nodes));
  await step("released clients work on the upgraded cluster", () => checkClients(released, nodes));
  await step("new clients work on the upgraded cluster", () => checkClients(current, nodes));
  await step("no call failed", () => cluster.load.stop());
  await step("no acknowledged write is lost", () => cluster.verify(apps));
});

async function createHooks(scope, cli) {
  const bucket = "hooked";
  await cli.run("bucket", "create", bucket);
  const live = await Hook.create({ scope, cli }, "live", { bucket });
  const failing = await Hook.create({ scope, cli }, "failing", { bucket });
  failing.receiver.answer = answerWith(500);
  return { live, failing };
}

async function checkBacklog(hook, events) {
  hook.receiver.recover();
  await hook.run("replay", "--pending");
  await hook.assertDelivers(events);
  const key = Buffer.from(hook.secret.replace("whsec_", ""), "base64");
  for (const { headers, body } of hook.receiver.requests) {
    const signature = createHmac("sha256", key).update(`${headers["webhook-id"]}.${headers["webhook-timestamp"]}.${body}`);
    assert.equal(headers["webhook-signature"], `v1,${signature.digest("base64")}`);
  }
}
