// Rotations with a node out of step, and with a second site.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { assertFails, Server, startServers } from "../harness/server.mjs";
import { Mirror } from "../mirror/sites.mjs";
import { QUICK } from "./folders.mjs";
import { App, assertProbes, FINISH, generation, LEARN, SWITCH, secretsAt } from "./rotation.mjs";

async function restart(node, ...step) {
  await node.stop();
  await Object.assign(node, { secrets: secretsAt(node.scope, ...step) }).start();
}

test("a node that is a step ahead does not disturb the others", async (t) => {
  const [scope, old] = [Scope.of(t), generation()];
  const next = { ...old, DATA: generation().DATA };
  const nodes = await startServers(scope, 3, { secrets: secretsAt(scope, FINISH, old) });
  const [hasty, ...others] = nodes;
  const app = await App.create(hasty);
  const probes = { ...(await app.issue(hasty, "before")), ...app.lasting };
  async function roll(step) {
    for (const node of nodes) {
      await restart(node, step, next, old);
      await node.cli.untilHealthy();
    }
  }
  for (const [at, [early, due]] of [[SWITCH, LEARN], [FINISH, SWITCH]].entries()) {
    if (early === FINISH) {
      await restart(hasty, SWITCH, next, old);
      await hasty.cli.untilHealthy();
    }
    await hasty.stop();
    Object.assign(hasty, { secrets: secretsAt(scope, early, next, old) }).spawn();
    await hasty.untilLogged(({ reason }) => /peer TLS failed/.test(reason));
    for (const node of others) {
      await node.cli.run("bucket", "create", `${node.name}-${at}`);
      await assertProbes(node, probes, true);
      assertFails(await node.cli.attempt("cluster", "data-key"), /finish this step/);
    }
    if (early === SWITCH) assert.equal((await hasty.request("GET", "/readyz")).status, 503);
    await roll(due);
  }
  await roll(FINISH);
  for (const node of nodes) await assertProbes(node, app.lasting, true);
  assert.equal((await hasty.cli.run("bucket", "list")).match(/node-\d-\d/g).length, 4);
});

test("a second site rotates in step, and takes over the new credentials", async (t) => {
  const [scope, old, next] = [Scope.of(t), generation(), generation()];
  const sites = await Promise.all(["a", "b"].map((name) => Server.start(scope, name, { secrets: secretsAt(scope, FINISH, old), flags: QUICK })));
  const mirror = () => new Mirror(scope, ...sites.map(({ url, secrets }) => ({ config: { url, token_file: secrets.cliFlag.split("=")[1] } })));
  const app = await App.create(sites[0]);
  const before = await app.issue(sites[0], "before");
  for (const step of [LEARN, SWITCH, FINISH]) {
    for (const site of sites) {
      // The first site has ended the old credentials, and the second still accepts them.
      const isBehind = step === FINISH && site === sites[1];
      await mirror().exits(isBehind ? 4 : 0);
      await restart(site, step, next, old);
    }
  }
  const after = await app.issue(sites[0], "after");
  await mirror().exits(0);
  await mirror().exits(0, "--promote");
  await assertProbes(sites[1], { ...app.lasting, ...after }, true);
  await assertProbes(sites[1], before, false);
});
