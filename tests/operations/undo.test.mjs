// Versions, the trash, rewinding and expiry through the command line and in backups.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, forEachNumber, MIB, Server, startAll, startServers, stopAll } from "../harness/server.mjs";
import { uploadFiles } from "../harness/upload-files.mjs";
import { until } from "../harness/wait.mjs";

const configure = async ({ cli }, config) => cli.run("bucket", "set", "b", await cli.file(config));
const keysOf = async (server) => (await server.list("b")).map(({ key }) => key);
const textOf = async (server, key) => (await server.object("GET", `b/${key}`)).text;
const linesOf = async ({ cli }, ...args) => (await cli.run(...args, "--json")).split("\n").filter(Boolean).map(JSON.parse);
const historyOf = async (server) => (await server.json("versions", "list", "-r", "b")).map(({ version: _, ...rest }) => rest);

describe("undo", { concurrency: true }, () => {
  test("rm -r and overwrites are undone, also after a restart", async (t) => {
    const scope = Scope.of(t);
    const servers = await startServers(scope, 3);
    const [server] = servers;
    const { cli } = server;
    const large = randomBytes(3 * MIB);
    await server.put("b/d/before", "from before versions");
    assertFails(await cli.attempt("rewind", "b", "--to=1h"), /keeps no versions/, 2);
    await configure(server, 'trash = "30d"');
    assert.match((await cli.attempt("rewind", "b", "--to=1h")).stdout, /^gone +b\/d\/before\n$/, "it may have replaced an older one");
    await server.put("b/d/large", large);
    await forEachNumber(300, (number) => server.put(`b/d/many/${number}`, `${number}`));
    const good = await server.list("b");
    await sleep(5);
    const yesterday = new Date().toISOString();
    await sleep(5);

    await cli.run("rm", "-r", "b/d");
    await stopAll(servers);
    await startAll(servers);
    const trash = await server.json("trash", "list", "b/d/");
    assert.deepEqual(trash.map(({ key }) => key), good.map(({ key }) => key));
    assert.ok(trash.every((entry) => Math.floor((entry.expires_unix_ms - entry.deleted_unix_ms) / 86_400_000) === 30));
    assert.deepEqual((await server.json("du", "b")).folders.map(({ prefix }) => prefix), ["d/"]);
    await cli.run("trash", "undelete", "-r", "b/d", "--since=1h");
    assert.deepEqual(await server.list("b"), good);
    assertFails(await cli.attempt("trash", "undelete", "b/d/large"), /not deleted/, 4);

    await server.put("b/d/large", "encrypted");
    await server.put("b/d/ransom", "pay");
    await cli.run("rm", "b/d/before");
    const planned = await linesOf(server, "rewind", "b/d/", `--to=${yesterday}`, "--dry-run");
    assert.deepEqual(planned.slice(0, -1).map(({ key, action }) => `${action} ${key}`), ["restore d/before", "restore d/large", "delete d/ransom"]);
    assert.equal(await textOf(server, "d/large"), "encrypted");
    const { stderr } = await cli.attempt("rewind", "b/d/", `--to=${yesterday}`);
    assert.match(stderr, /2 restored, 1 deleted, 300 unchanged/);
    assert.ok((await server.object("GET", "b/d/large")).bytes.equals(large));
    assert.equal(uploadFiles(server.folder).length, 1, "a large body was copied");
    const resumed = await cli.attempt("rewind", "b/d/", ...stderr.match(/to resume .* (--to .*)/)[1].split(" "));
    assert.match(resumed.stderr, /0 restored, 0 deleted/);
    await cli.run("rewind", "b/d/", "--to", resumed.stderr.match(/to undo it: .* --to (\S+)/)[1]);
    assert.deepEqual([await textOf(server, "d/large"), await textOf(server, "d/ransom")], ["encrypted", "pay"]);

    const first = (await server.json("versions", "list", "b/d/large")).at(-1).version_id;
    await cli.run("get", "b/d/large", "old.bin", `--version-id=${first}`);
    assert.ok(readFileSync(join(scope.folder, "old.bin")).equals(large));
    assertFails(await cli.attempt("versions", "restore", "b/d/ransom", first), /no such version/, 3);
    assertFails(await cli.attempt("versions", "purge", "b/d/large", ""), /not a version id/, 2);
    assertFails(await cli.attempt("bucket", "set", "b", await cli.file("")), /cannot be turned off/, 2);
    await cli.run("versions", "restore", "b/d/large", first);
    await configure(server, 'versioning = "suspended"');
    assertFails(await cli.attempt("versions", "restore", "b/d/large", first), /suspended/, 2);
    await cli.run("versions", "purge", "-r", "b", "--old");
    assert.ok((await server.object("GET", "b/d/large")).bytes.equals(large));
    await cli.run("versions", "purge", "-r", "b", "--all");
    await until("the large body is freed", () => servers.every(({ folder }) => uploadFiles(folder).length === 0));
    await cli.run("bucket", "delete", "b");
  });

  test("a rewind to a purged version's time is gone, but an undelete leaves no such gap", async (t) => {
    const server = await Server.start(Scope.of(t), "node", { flags: ["--stop-grace-s=0"] });
    await configure(server, 'trash = "30d"');
    for (const body of ["v1", "v2"]) for (const key of ["newest", "purged", "undeleted"]) await server.put(`b/${key}`, body);
    const then = await sleep(5).then(() => sleep(5, new Date().toISOString()));
    await server.cli.run("versions", "purge", "b/newest", (await server.json("versions", "list", "b/newest"))[0].version_id);
    await server.cli.run("rm", "b/undeleted");
    await server.cli.run("trash", "undelete", "b/undeleted");
    for (const key of ["newest", "purged", "undeleted"]) await server.put(`b/${key}`, "v3");
    await server.cli.run("versions", "purge", "b/purged", (await server.json("versions", "list", "b/purged"))[1].version_id);
    await server.stop();
    await server.start();
    assert.match(await server.cli.run("rewind", "b", `--to=${then}`), /^gone +b\/newest\ngone +b\/purged\nrestore +b\/undeleted\n$/);
    assert.deepEqual([await textOf(server, "purged"), await textOf(server, "undeleted")], ["v3", "v2"]);
  });

  test("a deleted bucket's links open nothing in the next one of its name", async (t) => {
    const scope = Scope.of(t);
    const server = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
    await Promise.all([configure(server, ""), server.put("b/k", "shared")]);
    const { url } = await server.json("share", "create", "b/k");
    await server.cli.run("rm", "b/k");
    await server.cli.run("bucket", "delete", "b");
    await server.put("b/k", "private");
    assert.equal((await fetch(url)).status, 401);
  });

  test("a large body counts once through caption edits, and until its last version is purged", async (t) => {
    const [scope, size] = [Scope.of(t), 2_000_000];
    const server = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
    await configure(server, 'trash = "30d"\nquota = "3Mi"');
    const store = new Store({ bucket: "b", endpoints: server.url, token: server.secrets.adminKey });
    scope.defer(() => store.close());
    const assertBodies = async (count, when) => {
      const { chargedBytes } = await store.usage();
      assert(chargedBytes >= count * size && chargedBytes <= count * (size + 4096), `${chargedBytes} bytes ${when}`);
    };
    // Version 0 is the newest. Of four, it is a delete marker.
    for (const order of ["012", "021", "102", "120", "201", "210", "1023", "3201"]) {
      await store.put("photo", randomBytes(size));
      for (const caption of ["one", "two"]) await store.setMetadata("photo", { metadata: { caption } });
      if (order.length === 4) await store.delete("photo");
      if (order === "012") {
        await server.cli.run("backup", "backup");
        await server.cli.run("versions", "purge", "b/photo", "--all");
        assert.equal((await server.json("restore", "backup")).restored, 3);
      }
      const versions = await server.json("versions", "list", "b/photo");
      for (const at of order) {
        await assertBodies(1, `before purging ${at} of ${order}`);
        await store.versions.purge("photo", versions[at].version_id);
      }
      await assertBodies(0, `after ${order}`);
    }
    await store.put("photo", randomBytes(size));
    await store.setMetadata("photo", { metadata: { caption: "purged" } });
    await store.versions.purge("photo", (await server.json("versions", "list", "b/photo"))[0].version_id);
    await configure(server, 'trash = "30d"\nquota = "5Mi"');
    await store.put("photo", randomBytes(size));
    await store.setMetadata("photo", { metadata: { caption: "another body" } });
    await assertBodies(2, "after an overwrite");
    await assert.rejects(store.put("photo", randomBytes(size)), { code: "quota-exceeded" });
  });

  test("rules expire objects, versions, markers and uploads by themselves", async (t) => {
    const server = await Server.start(Scope.of(t), "node");
    const { cli } = server;
    const rules = (age) => `versioning = true
  [[expire]]
  id = "temporary"
  prefix = "tmp/"
  after = "${age}"
  versions_after = "${age}"
  uploads_after = "${age}"
  [[expire]]
  prefix = "docs/"
  keep_versions = 1
  versions_after = "${age}"
  [[expire]]
  tags = { kind = "log" }
  after = "${age}"
  `;
    await configure(server, "versioning = true");
    for (const key of ["tmp/a", "docs/a", "docs/a", "docs/a", "tmp-not", "tmp-not"]) await server.put(`b/${key}`, key);
    assert.equal((await server.request("PUT", "/b/tagged", { body: "x", headers: { "x-amz-tagging": "kind=log" } })).status, 200);
    const [upload] = (await server.request("POST", "/b/tmp/film?uploads")).text.match(/(?<=<UploadId>)[^<]+/);
    await server.request("PUT", `/b/tmp/film?partNumber=1&uploadId=${upload}`, { body: "part" });

    const dryRun = async (ahead) => linesOf(server, "expire", "b", "--dry-run", `--in=${ahead}`, "--rules", await cli.file(rules("1h")));
    assert.deepEqual(await dryRun("30min"), []);
    assert.deepEqual((await dryRun("2h")).map(({ kind, key }) => `${kind} ${key}`), ["version docs/a", "object tagged", "object tmp/a", "upload tmp/film"]);
    assert.equal((await historyOf(server)).length, 7);
    assertFails(await cli.attempt("bucket", "set", "b", await cli.file('[[expire]]\nafter = "1d"\non = "2030-01-01"')), /either an age or a date/, 2);

    const set = async (config) => cli.attempt("bucket", "set", "other", await cli.file(config));
    assert.match((await set('[[expire]]\nprefix = "a"\non = "2020-01-31"')).stderr, /2020-01-31.* has passed/);
    assert.match((await set('[[expire]]\nprefix = "users/{sub}/"\nafter = "1d"')).stderr, /taken literally/);
    assertFails(await set('[expire]\nafter = "1d"'), /two brackets/, 2);
    assertFails(await set('[[expire]]\nafter = "1d"\ntrash = "30d"'), /Move it above/, 2);

    await configure(server, rules("1s"));
    const left = async () => (await historyOf(server)).map(({ key }) => key).join();
    await until("all that is due has expired", async () => (await left()) === "docs/a,docs/a,tagged,tagged,tmp-not,tmp-not");
    assert.deepEqual(await keysOf(server), ["docs/a", "tmp-not"]);
    await until("the upload is aborted", async () => (await server.json("du", "b")).upload_bytes === 0);
  });

  test("a backup carries versions, markers and locks", async (t) => {
    const scope = Scope.of(t);
    const secrets = await createSecrets(scope);
    const [source, target] = await Promise.all(["source", "target"].map((name) => Server.start(scope, name, { secrets })));
    await source.put("b/doc", "null version");
    await configure(source, "[lock]");
    for (const body of ["one", randomBytes(2 * MIB), "three"]) await source.put("b/doc", body);
    const [, held, purged, oldest] = await source.json("versions", "list", "b/doc");
    await source.cli.run("versions", "purge", "b/doc", purged.version_id);
    await source.cli.run("versions", "lock", "b/doc", held.version_id, "--hold");
    await source.cli.run("versions", "lock", "b/doc", oldest.version_id, "--mode=compliance", "--for=1h");
    await source.put("b/gone", "in the trash");
    await source.cli.run("rm", "b/gone");
    await source.json("backup", "backup");
    assert.equal((await target.json("restore", "backup")).restored, 5);
    assert.deepEqual(await historyOf(target), await historyOf(source));
    assertFails(await target.cli.attempt("versions", "purge", "b/doc", "null", "--bypass-governance"), /compliance retention/, 6);

    // A later generation continues the history, and deletes nothing that was undeleted.
    await target.cli.run("trash", "undelete", "b/gone");
    await source.put("b/doc", "four");
    assert.equal((await source.json("backup", "backup")).transferred, 1);
    assert.equal((await target.json("restore", "backup")).restored, 1);
    assert.deepEqual([await textOf(target, "doc"), await textOf(target, "gone")], ["four", "in the trash"]);
    // What was deleted since the backup returns.
    await target.cli.run("rm", "b/doc");
    assert.equal((await target.json("restore", "backup")).restored, 1);
    assert.equal(await textOf(target, "doc"), "four");
    const [restored, marker] = await target.json("versions", "list", "b/doc");
    assert.ok(restored.modified_unix_ms >= marker.modified_unix_ms, "what it replaces must not look old to expiry");
    assert.equal((await source.json("backup", "backup", "--verify")).intact.length, 2);
  });
});
