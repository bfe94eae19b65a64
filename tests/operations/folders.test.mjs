// Data folders, registries and settings that do not belong together are refused, and the remedy works.

import assert from "node:assert/strict";
import { chmodSync, cpSync, existsSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { MIB, Server, startAll, stopAll, USER_RULES } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { within } from "../harness/wait.mjs";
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

test("data and backups are private under umask 022, and an open folder gets a warning", async (t) => {
  const [scope, umask] = [Scope.of(t), process.umask(0o022)];
  t.after(() => process.umask(umask));
  const server = await Server.start(scope, "node", { flags: ["--stop-grace-s=0"] });
  for (const size of [1, 2 * MIB]) await server.put(`b/${size}`, Buffer.alloc(size));
  const { stderr } = await server.cli.attempt("backup", "backup");
  await server.stop();
  for (const name of readdirSync(scope.folder, { recursive: true })) {
    const entry = statSync(join(scope.folder, name));
    assert.equal(entry.mode & 0o777, entry.isDirectory() ? 0o700 : 0o600, `the mode of ${name}`);
  }
  assert.doesNotMatch(stderr + server.program.stderr, /chmod/);

  for (const name of ["node", "backup"]) chmodSync(join(scope.folder, name), 0o755);
  await server.start();
  await server.untilLogged(({ message }) => /chmod 700/.test(message));
  assert.match((await server.cli.attempt("backup", "backup")).stderr, /warning: .*chmod 700 backup/);
});

test("a list, a range or quotes are no data folder, unless it is already a store", async (t) => {
  const scope = Scope.of(t);
  const server = await Server.start(scope, "node", { flags: ["--stop-grace-s=0"] });
  await server.put("b/k", "k");
  await server.stop();
  for (const name of ["d1,d2", "d{1...4}", '"data"']) {
    const program = scope.spawn(name, binary, ["serve", `--client-listen=${server.address}`, "--peer-listen=127.0.0.1:0"], { HOLDFAST_DATA_DIR: name });
    assert.notEqual(await within(60_000, name, program.exited), 0);
    assert.match(program.stderr, /one local directory/);
    assert(!existsSync(join(scope.folder, name)));
  }
  renameSync(server.folder, join(scope.folder, "d1,d2"));
  server.folder = "d1,d2";
  await server.start();
  assert.equal((await server.object("GET", "b/k")).text, "k");
});

test("an idle node stops when its files are deleted", { concurrency: true }, async (t) => {
  const stopsWithout = (name) =>
    t.test(name, async (t) => {
      const server = await Server.start(Scope.of(t), "node");
      await server.put("b/k", "k");
      rmSync(join(server.scope.folder, name), { recursive: true, maxRetries: 5 });
      assert.equal(await within(60_000, "the node", server.program.exited), 1);
      assert.match(server.program.stderr, /were deleted/);
    });
  await Promise.all(["node", "node/wal", "node/heads.redb"].map(stopsWithout));
});
