// Data folders, registries and settings that do not belong together are refused, and the remedy works.

import assert from "node:assert/strict";
import { cpSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { Server, startAll, stopAll, USER_RULES } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { assertHasAll, startArchivedCluster, unarchive } from "./archives.mjs";

test("a forgotten node that starts first does not undo the restore", async (t) => {
  const scope = Scope.of(t);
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
  const scope = Scope.of(t);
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
  await server.start(binary, "--accept-secrets-change");
  assert.equal((await server.object("GET", "b/private")).text, "private");
});

test("one node whose only segment is deleted reports corruption", async (t) => {
  const server = await Server.start(Scope.of(t), "node", { flags: ["--stop-grace-s=0"] });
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
