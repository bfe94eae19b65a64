// Data folders are restored from archives after the cluster has shrunk or grown.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { Server, startAll, stopAll } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { startEtcd } from "../upgrade/etcd.mjs";
import { assertHasAll, startArchivedCluster, unarchive } from "./archives.mjs";

test("six folders are restored after two nodes were drained", async (t) => {
  const scope = Scope.of(t);
  const etcd = await startEtcd(scope);
  const servers = await startArchivedCluster(scope, 6, [`--etcd=${etcd}`]);
  const drained = async () => (await servers[0].cli.status()).nodes.filter(({ zone }) => zone > "node-4");
  await servers[0].cli.run("cluster", "drain", ...(await drained()).map((node) => node.node_id));
  await until("both are empty", async () => (await drained()).every((node) => node.replica_of === 0));
  await servers[0].cli.run("cluster", "wait", "--nodes=4", "--timeout=3m");
  await stopAll(servers);

  unarchive(servers, { isMarked: true });
  await Promise.all(servers.map((server) => server.assertRefusesToStart(/empty the registry.*accept-stale/)));

  const [, prefix] = servers[0].program.stderr.match(/etcdctl del --prefix ([^`]+)`/);
  execFileSync("etcdctl", [`--endpoints=${etcd}`, "del", "--prefix", prefix]);
  const [forgotten, ...marked] = servers;
  rmSync(join(forgotten.folder, "accept-stale"));
  await Promise.all(marked.map((server) => server.start()));
  await forgotten.assertRefusesToStart(/another cluster.*accept-stale/);
  writeFileSync(join(forgotten.folder, "accept-stale"), "");
  await startAll([forgotten]);
  await assertHasAll(servers[5]);
});

test("three folders are restored after the cluster grew to six", async (t) => {
  const scope = Scope.of(t);
  const old = await startArchivedCluster(scope, 3, ["--registry-dir=registry"]);
  const added = [];
  for (const name of ["node-4", "node-5", "node-6"]) added.push(await Server.start(scope, name, { flags: old[0].flags }));
  const untilGrown = () => old[0].cli.run("cluster", "wait", "--nodes=6", "--timeout=3m");
  await untilGrown();
  await stopAll([...old, ...added]);
  const later = await Server.create(scope, "later", { flags: old[2].flags });
  cpSync(old[2].folder, later.folder, { recursive: true });
  writeFileSync(join(later.folder, "accept-stale"), "");

  for (const isMarked of [false, true]) {
    unarchive(old, { isMarked });
    await Promise.all(old.map((server) => server.assertRefusesToStart(/accept-stale/)));
  }
  rmSync(join(scope.folder, "registry"), { recursive: true });
  await old[0].start();
  await later.assertRefusesToStart(/layout is newer.*replace it with its archive/);
  await Promise.all(old.slice(1).map((server) => server.start()));
  await old[0].cli.untilHealthy();
  await assertHasAll(old[0]);

  // A later node's folder is of the history that was given up.
  await added[0].assertRefusesToStart(/another cluster/);
  assert.ok(!added[0].log().some(({ message }) => message === "serving"));
  for (const { folder } of added) rmSync(folder, { recursive: true });
  await Promise.all(added.map((server) => server.start()));
  await untilGrown();
  await assertHasAll(added[2]);
});
