// A backup or restore neither deletes nor exposes data unasked, and says what it has not done.

import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { createSecrets } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, forEachNumber, Server, USER_RULES } from "../harness/server.mjs";

const configure = async ({ cli }, config, bucket = "b") => cli.run("bucket", "set", bucket, await cli.file(config));
const startSecured = async (scope) => Server.start(scope, "node", { secrets: await createSecrets(scope) });

describe("backups", { concurrency: true }, () => {
  test("an older generation does not revive an issuer's replaced secret", async (t) => {
    const [source, leaked, replacement] = [await startSecured(Scope.of(t)), new Issuer(), new Issuer()];
    await configure(source, USER_RULES);
    await source.put("b/users/ann/a", "a");
    await leaked.register(source.cli);
    const { generation } = await source.json("backup", "backup");
    await replacement.register(source.cli);
    async function restore(target) {
      const { status, stderr } = await target.cli.attempt("restore", "backup", `--generation=${generation}`, "--overwrite");
      const read = async (issuer) => (await target.object("GET", "b/users/ann/a", { token: issuer.token("ann") })).status;
      assert.deepEqual([status, await read(leaked), await read(replacement)], [0, 401, 200]);
      return stderr;
    }
    await restore(source);
    await source.cli.run("backup", "backup");
    assert.match(await restore(await Server.start(source.scope, "new", { secrets: source.secrets })), /issuer default .*later generation.*secret/);
  });

  test("a restore prints changed settings, and looser ones need their flag", async (t) => {
    const server = await startSecured(Scope.of(t));
    /** A bucket, its saved and present settings, and the printed change. */
    const cases = [
      ["public", "public_read = true\n", "", /public_read.*true/],
      ["expiring", '[[expire]]\nafter = "9d"\n', "", /added.*objects after 9d/],
      ["trash", 'trash = "2d"\n', 'trash = "30d"\n', /trash.*2d/],
      ["stricter", "", USER_RULES, /removed rule/],
    ];
    await Promise.all(cases.map(([bucket, saved]) => configure(server, saved, bucket)));
    await server.put("public/old", "old");
    await server.cli.run("backup", "backup");
    await Promise.all(cases.map(([bucket, , present]) => configure(server, present, bucket)));
    await server.put("public/private", "private");

    for (const [flags, restored] of [[["--dry-run"], []], [[], ["stricter"]], [["--loosen-settings"], cases.map(([bucket]) => bucket)]]) {
      const told = await server.cli.run("restore", "backup", "--overwrite", ...flags);
      const isLoosened = restored.includes("public");
      assert.equal(told.includes("--loosen-settings"), !isLoosened, told);
      assert.equal((await server.object("GET", "public/private", { token: null })).status, isLoosened ? 200 : 401);
      for (const [bucket, saved, present, change] of cases) {
        if (!isLoosened || bucket !== "stricter") assert.match(told, change);
        assert.equal((await server.cli.run("bucket", "show", bucket)).trim(), (restored.includes(bucket) ? saved : present).trim());
      }
    }
  });

  test("a restore trusts no time to tell which objects are the cluster's own", async (t) => {
    const source = await startSecured(Scope.of(t));
    const target = await Server.start(source.scope, "other", { secrets: source.secrets });
    await Promise.all([target.put("b/k", "private"), configure(source, "public_read = true")]);
    await source.put("b/k", "of next year");
    const folder = join(source.scope.folder, "backup/generations", (await source.json("backup", "backup")).generation);
    const edit = (file, ...change) => writeFileSync(join(folder, file), readFileSync(join(folder, file), "utf8").replace(...change));
    edit("objects.jsonl", /(?<="modified_unix_ms":)\d+/, Date.now() + 365 * 86_400_000);
    const [hash] = (await source.cli.run("put", "b/hashed", join(folder, "objects.jsonl"))).match(/\w{64}/);
    edit("B3SUMS", /\w{64}(?= +objects)/, hash);
    assert.equal((await target.json("restore", "backup")).newer, 1);
    assert.equal((await target.object("GET", "b/k")).text, "private");
    assert.equal((await target.object("GET", "b/k", { token: null })).status, 401);
  });

  test("pruning stops at a collapse until it is confirmed", async (t) => {
    const server = await Server.start(Scope.of(t), "node");
    const generations = () => readdirSync(join(server.scope.folder, "backup/generations"));
    await forEachNumber(152, (number) => server.put(number ? `b/lost/${number}` : "b/left", "x"));
    const { generation } = await server.json("backup", "backup");
    await server.cli.run("rm", "-r", "b/lost/");
    await server.cli.run("backup", "backup", "--keep=2");
    for (const flags of [["--keep=2"], ["--keep=2"], ["--prune", "--keep-within=1ms"]]) {
      assertFails(await server.cli.attempt("backup", "backup", ...flags), /152 objects.*--allow-shrink/);
    }
    assert.deepEqual([generations().length, generations()[0]], [4, generation]);
    await server.cli.run("backup", "backup", "--keep=2", "--allow-shrink");
    assert.equal(generations().length, 2);
  });

  for (const [mistake, cause, remedy] of [
    [["backup", "--keep-within=6m"], /ambiguous.*min or months/, ["backup", "--keep-within=6mo"]],
    [["offsite:holdfast"], /remote.*\.\/offsite:holdfast/, ["./offsite:holdfast"]],
  ]) {
    test(`${mistake.at(-1)} is refused`, async (t) => {
      const { cli, scope } = await Server.start(Scope.of(t), "node");
      assertFails(await cli.attempt("backup", ...mistake), cause, 2);
      assert(!existsSync(join(scope.folder, mistake[0])));
      await cli.run("backup", ...remedy);
      await cli.run("backup", mistake[0]);
    });
  }

  test("a restored object gets the bucket's default retention, once", async (t) => {
    const server = await startSecured(Scope.of(t));
    await configure(server, "");
    await server.put("b/k", "k");
    await server.cli.run("backup", "backup");
    await server.cli.run("rm", "b/k");
    await configure(server, '[lock]\nmode = "compliance"\nretain = "30d"');
    for (const restored of [1, 0]) assert.equal((await server.json("restore", "backup", "--overwrite")).restored, restored);
    const [{ version_id }] = await server.json("versions", "list", "b/k");
    assertFails(await server.cli.attempt("versions", "purge", "b/k", version_id), /compliance retention/, 6);
  });

  test("a restore names the generation that has a file, and warns of what expires at once", async (t) => {
    const server = await Server.start(Scope.of(t), "node");
    await forEachNumber(8, (number) => server.put(number ? `b/tmp/${number}` : "b/kept", "x"));
    const { generation } = await server.json("backup", "backup");
    await server.cli.run("rm", "-r", "b/tmp/");
    await server.cli.run("backup", "backup");
    assertFails(await server.cli.attempt("restore", "backup", "b/tmp/1"), new RegExp(`--generation ${generation}`), 2);

    await server.cli.run("rm", "b/kept");
    await Promise.all([configure(server, '[[expire]]\nprefix = "tmp/"\nafter = "1s"'), sleep(1000)]);
    for (const flags of [["--dry-run"], []]) {
      const { stdout, stderr } = await server.cli.attempt("restore", "backup", `--generation=${generation}`, ...flags);
      assert.match(stdout, /restored? 8 objects/);
      assert.match(stderr, /\b7 .*expiry rule.*at once/);
    }
  });
});
