// Data folders, registries and settings that do not belong together are refused, and the remedy works.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { until } from "../browser/harness/wait.mjs";
import { startEtcd } from "../upgrade/etcd.mjs";
import { createSecrets, forEachNumber, openScope, Server, startAll, startCluster, stopAll, USER_RULES } from "./site.mjs";

const OBJECTS = 1000;
const REMEDY = /empty the registry.*accept-stale/;

/** Fills a new cluster, and archives its folders while it is stopped. */
async function startArchivedCluster(scope, count, flags) {
  const servers = await startCluster(scope, count, { flags });
  await forEachNumber(OBJECTS, (number) => servers[0].put(`b/${number}`, `body ${number}`));
  await stopAll(servers);
  for (const { folder } of servers) cpSync(folder, `${folder}.archive`, { recursive: true });
  await startAll(servers);
  return servers;
}

function unarchive(servers, { isMarked }) {
  for (const { folder } of servers) {
    rmSync(folder, { recursive: true });
    cpSync(`${folder}.archive`, folder, { recursive: true });
    if (isMarked) writeFileSync(join(folder, "accept-stale"), "");
  }
}

async function assertHasAll(server) {
  assert.equal((await server.list("b")).length, OBJECTS);
  await forEachNumber(OBJECTS, async (number) => assert.equal((await server.object("GET", `b/${number}`)).text, `body ${number}`));
}

test("six folders are restored after two nodes were drained", async (t) => {
  const scope = openScope(t);
  const etcd = await startEtcd(scope);
  const servers = await startArchivedCluster(scope, 6, [`--etcd=${etcd}`]);
  const drained = async () => (await servers[0].cli.status()).nodes.filter(({ zone }) => zone > "node-4");
  await servers[0].cli.run("cluster", "drain", ...(await drained()).map((node) => node.node_id));
  await until("both are empty", async () => (await drained()).every((node) => node.replica_of === 0));
  await servers[0].cli.run("cluster", "wait", "--nodes=4", "--timeout=3m");
  await stopAll(servers);

  unarchive(servers, { isMarked: true });
  await Promise.all(servers.map((server) => server.assertRefusesToStart(REMEDY)));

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
  const scope = openScope(t);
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

test("a forgotten node that starts first does not undo the restore", async (t) => {
  const scope = openScope(t);
  const servers = await startArchivedCluster(scope, 3, ["--registry-dir=registry"]);
  await servers[0].cli.run("rm", "--recursive", "b/");
  await stopAll(servers);
  const [forgotten, ...restored] = servers;
  unarchive(restored, { isMarked: true });
  rmSync(join(scope.folder, "registry"), { recursive: true });
  await forgotten.start();
  await forgotten.untilLogged(({ message }) => /layout restored/.test(message));
  await Promise.all(restored.map((server) => server.assertRefusesToStart(/without that mark.*empty the registry/)));

  await forgotten.stop();
  unarchive([forgotten], { isMarked: true });
  rmSync(join(scope.folder, "registry"), { recursive: true });
  await startAll(servers);
  await assertHasAll(forgotten);
});

test("a secured folder needs its own secrets, unless a flag says otherwise", async (t) => {
  const scope = openScope(t);
  const [own, other] = [await createSecrets(scope), await createSecrets(scope, "other-keys")];
  const server = await Server.start(scope, "node", { secrets: own, flags: ["--stop-grace-s=0"] });
  await server.cli.run("bucket", "create", "b", await server.cli.file(USER_RULES));
  await server.put("b/private", "private");
  await server.stop();

  server.secrets = undefined;
  await server.assertRefusesToStart(/has no secrets.*--secrets-file.*--accept-secrets-change/);
  server.secrets = other;
  await server.assertRefusesToStart(/another data-key.*--accept-secrets-change/);

  server.secrets = own;
  await server.start();
  assert.equal(await server.cli.run("bucket", "show", "b"), USER_RULES);
  assert.equal((await server.object("GET", "b/private", { token: null })).status, 401);
  await server.stop();

  server.secrets = undefined;
  cpSync(join(server.folder, "heads.redb"), join(scope.folder, "index"));
  writeFileSync(join(server.folder, "heads.redb"), Buffer.alloc(65_536, "x"));
  await server.assertRefusesToStart(/has no secrets/);
  cpSync(join(scope.folder, "index"), join(server.folder, "heads.redb"));
  await server.start("--accept-secrets-change");
  assert.equal((await server.object("GET", "b/private")).text, "private");
});

test("one node whose only segment is deleted reports corruption", async (t) => {
  const server = await Server.start(openScope(t), "node", { flags: ["--stop-grace-s=0"] });
  await server.put("b/lost", Buffer.alloc(100_000, "x"));
  await server.stop();
  const log = join(server.folder, "wal");
  rmSync(join(log, readdirSync(log).sort()[0]));
  await server.start();
  const { status, text } = await server.object("GET", "b/lost");
  assert.deepEqual([status, JSON.parse(text).code], [500, "integrity"], text);
  await server.put("b/lost", "again");
  assert.equal((await server.object("GET", "b/lost")).text, "again");
});
