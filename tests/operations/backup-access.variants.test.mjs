// A restore takes withdrawals of access from later generations, also under another data key, but no rule that deletes.
// After a rollback of the cluster, the operator names the generation whose credentials count.

import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Issuer } from "../harness/issuer.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, Server, USER_RULES } from "../harness/server.mjs";
import { addUser, issuerReads, mcAdmin, reads } from "../mirror/accounts.mjs";
import { anonymousStatus, createSite, setBucket, snapshot, startSites } from "../mirror/sites.mjs";

test("a restored bucket is as private as in a later generation, without that one's expiry rule", async (t) => {
  const [source, target] = await startSites(Scope.of(t));
  await setBucket(source, "docs", "public_read = true");
  await source.put("docs/file", "x");
  const { generation } = await source.json("backup", "backup");
  await setBucket(source, "docs", '[[expire]]\nafter = "1d"');
  await source.cli.run("backup", "backup");

  await target.cli.run("restore", "backup", `--generation=${generation}`);
  assert.equal(await anonymousStatus(target, "docs/file"), 401);
  assert.doesNotMatch(await target.cli.run("bucket", "show", "docs"), /expire/);
  assert.equal((await target.object("GET", "docs/file")).text, "x");
});

for (const loosens of [false, true]) {
  test(`a public bucket that a later generation has deleted returns ${loosens ? "public with --loosen-settings" : "private, with a warning"}`, async (t) => {
    const [source, target] = await startSites(Scope.of(t));
    await setBucket(source, "pub", "public_read = true");
    for (const name of ["docs/file", "pub/file"]) await source.put(name, "x");
    const { generation } = await source.json("backup", "backup");
    await source.cli.run("rm", "pub/file");
    await source.cli.run("bucket", "delete", "pub");
    await source.cli.run("backup", "backup");

    const flags = loosens ? ["--overwrite", "--loosen-settings"] : [];
    const { status, stderr } = await target.cli.attempt("restore", "backup", `--generation=${generation}`, ...flags);
    assert.equal(status, 0, stderr);
    assert.equal(await anonymousStatus(target, "pub/file"), loosens ? 200 : 401);
    assert.equal(/warning: .*bucket pub/.test(stderr), !loosens, stderr);
    assert.equal((await target.object("GET", "pub/file")).text, "x");
  });
}

test("an issuer that a cluster with another data key has deleted is not restored", async (t) => {
  const scope = Scope.of(t);
  const source = await createSite(scope, "source");
  const successor = await createSite(scope, "successor");
  await Promise.all([source.start(), successor.start()]);
  // Unlike a shared secret, a public key can be restored under any data key.
  const { publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const keyFile = await source.cli.file(publicKey.export({ type: "spki", format: "pem" }));
  for (const name of ["deleted", "kept"]) {
    await source.cli.run("issuer", "set", name, `--url=${source.url}/${name}`, "--audience=app", `--public-key-file=${keyFile}`);
  }
  await source.put("docs/file", "x");
  const { generation } = await source.json("backup", "backup");
  await successor.cli.run("restore", "backup");
  await successor.cli.run("issuer", "delete", "deleted");
  await successor.cli.run("backup", "backup");

  const target = await Server.start(scope, "target", { secrets: successor.secrets });
  await target.cli.run("restore", "backup", `--generation=${generation}`);
  assert.deepEqual((await target.json("issuer", "list")).map(({ name }) => name), ["kept"]);
});

test("a hook that was deleted and set again is restored, unlike one that stayed deleted or came later", async (t) => {
  const [source, target] = await startSites(Scope.of(t));
  await source.put("docs/file", "x");
  const unused = `http://127.0.0.1:${await freePort()}`;
  const setHook = (name, path) => source.cli.run("hook", "set", name, "--bucket=docs", `--url=${unused}/${path}`);
  for (const name of ["deleted", "set-again"]) await setHook(name, "old");
  const { generation } = await source.json("backup", "backup");
  for (const name of ["deleted", "set-again"]) await source.cli.run("hook", "delete", name);
  await source.cli.run("backup", "backup");
  for (const name of ["later", "set-again"]) await setHook(name, "new");
  await source.cli.run("backup", "backup");

  await target.cli.run("restore", "backup", `--generation=${generation}`);
  const hooks = await target.json("hook", "list");
  assert.deepEqual(
    hooks.map(({ name, url }) => ({ name, url })),
    [{ name: "set-again", url: `${unused}/new` }],
  );
});

test("with a backup from after a rollback", async (t) => {
  const scope = Scope.of(t);
  const source = await createSite(scope, "source");
  await source.start();
  const file = "docs/users/ann/file";
  const issuers = [new Issuer(), new Issuer()];
  await Promise.all([setBucket(source, "docs", USER_RULES), setBucket(source, "disputed", USER_RULES), issuers[0].register(source.cli)]);
  await source.put(file, "x");
  const key = await source.json("key", "create", "app");
  const first = (await source.json("backup", "backup")).generation;
  const rollBack = await snapshot(source);
  await Promise.all([issuers[1].register(source.cli), setBucket(source, "disputed", "public_read = true")]);
  const good = (await source.json("backup", "backup")).generation;
  await rollBack();
  await source.cli.run("key", "revoke", key.id);
  const backup = await source.cli.attempt("backup", "backup", "--json");
  const reverted = JSON.parse(backup.stdout).generation;
  const pathOf = (generation, name) => join(scope.folder, "backup/generations", generation, name);
  const startNew = (name) => Server.start(scope, name, { secrets: source.secrets });
  const target = await startNew("target");
  const restore = ["restore", "backup", `--generation=${good}`];
  const restored = await target.cli.attempt(...restore);

  await t.test("that backup warns, and begins a new era", () => {
    assert.match(backup.stderr, /went back in time or was replaced/);
    assert.deepEqual([first, good, reverted].map((name) => JSON.parse(readFileSync(pathOf(name, "generation.json"))).lineage.era), [0, 0, 1]);
  });

  await t.test("an earlier generation restores objects, but no credentials", async () => {
    assert.equal(restored.status, 0, restored.stderr);
    assert.deepEqual(await issuerReads(target, file, issuers), [false, false]);
    assert.match(restored.stderr, new RegExp(`${reverted}.*--credentials-from`));
    assert.equal((await target.object("GET", file)).text, "x");
  });

  await t.test("a bucket from which both histories have withdrawn access gets none", async () => {
    assert.doesNotMatch(await target.cli.run("bucket", "show", "disputed"), /public_read|allow/);
    assert.match(restored.stderr, /bucket disputed gets no access settings/);
  });

  await t.test("--credentials-from restores them, with later removals and a warning", async () => {
    assertFails(await target.cli.attempt(...restore, `--credentials-from=${first}`), /the restored generation, or a later/, 2);
    const { status, stderr } = await target.cli.attempt(...restore, `--credentials-from=${good}`);
    assert.equal(status, 0, stderr);
    assert.match(stderr, new RegExp(`replaced after generation ${good} work again`));
    assert.deepEqual(await issuerReads(target, file, issuers), [false, true]);
    assert.equal((await target.object("GET", file, { token: key.token })).status, 401);
  });

  await t.test("--credentials-from names what a generation after the break has reverted", async () => {
    const { stderr } = await target.cli.attempt("restore", "backup", `--generation=${first}`, `--credentials-from=${reverted}`, "--dry-run");
    assert.match(stderr, new RegExp(`issuer default differs from generation ${good}.*restored as asked`));
  });

  await t.test("--credentials-from takes a later generation, although the newest is damaged", async () => {
    appendFileSync(pathOf(reverted, "settings.json"), "damage");
    const site = await startNew("last");
    await site.cli.run("restore", "backup", `--generation=${first}`, `--credentials-from=${good}`, "--overwrite", "--loosen-settings");
    assert.deepEqual(await issuerReads(site, file, issuers), [false, true]);
  });
});

test("a backup from after a rollback revives nothing that an earlier one shows as withdrawn", async (t) => {
  const [source, target] = await startSites(Scope.of(t));
  const file = "docs/users/ann/file";
  const issuers = [new Issuer(), new Issuer(), new Issuer()];
  await Promise.all([setBucket(source, "docs", `public_read = true\n${USER_RULES}`), issuers[0].register(source.cli)]);
  await source.put(file, "x");
  const revoked = await source.json("key", "create", "revoked");
  const valid = await source.json("key", "create", "valid");
  const statusWith = async ({ token }) => (await target.object("GET", file, { token })).status;
  const rollBack = await snapshot(source);
  await Promise.all([setBucket(source, "docs", USER_RULES), issuers[1].register(source.cli), source.cli.run("key", "revoke", revoked.id)]);
  await source.cli.run("backup", "backup");
  await rollBack();
  await source.cli.run("backup", "backup");

  const { status, stderr } = await target.cli.attempt("restore", "backup");
  assert.equal(status, 0, stderr);
  assert.match(stderr, /issuer default differs.*--credentials-from/);
  assert.deepEqual([await anonymousStatus(target, file), await statusWith(revoked), await statusWith(valid)], [401, 401, 200]);
  assert.deepEqual(await issuerReads(target, file, issuers), [false, false, false]);

  await issuers[2].register(source.cli);
  const { generation } = await source.json("backup", "backup");
  await target.cli.run("restore", "backup", `--credentials-from=${generation}`);
  assert.equal(await statusWith(revoked), 401);
  assert.deepEqual(await issuerReads(target, file, issuers), [false, false, true]);
});

test("a backup from after a rollback opens no deleted bucket, and widens no built-in policy", async (t) => {
  const scope = Scope.of(t);
  const [source, target] = await startSites(scope);
  await setBucket(source, "pub", "public_read = true");
  await source.put("pub/file", "x");
  await addUser(source, "ann");
  const rollBack = await snapshot(source);
  const policy = join(scope.folder, "narrow.json");
  writeFileSync(policy, JSON.stringify({ Version: "2012-10-17", Statement: [{ Effect: "Allow", Action: ["s3:GetObject"], Resource: ["arn:aws:s3:::other/*"] }] }));
  await mcAdmin(source, `policy create s readonly ${policy}`);
  await source.cli.run("rm", "pub/file");
  await source.cli.run("bucket", "delete", "pub");
  await source.cli.run("backup", "backup");
  await rollBack();
  await source.cli.run("backup", "backup");

  await target.cli.run("restore", "backup");
  assert.deepEqual([await anonymousStatus(target, "pub/file"), await reads(target, "pub/file", "ann")], [401, false]);
  assert.equal((await target.object("GET", "pub/file")).text, "x");
});

test("with edits after a rollback", async (t) => {
  const scope = Scope.of(t);
  const source = await createSite(scope, "source");
  await source.start();
  await setBucket(source, "pub", "public_read = true");
  await source.put("pub/file", "x");
  for (const user of ["reverted", "untouched"]) await addUser(source, user);
  const rollBack = await snapshot(source);
  await Promise.all([setBucket(source, "pub", ""), mcAdmin(source, "user add s reverted new-password")]);
  const { generation } = await source.json("backup", "backup");
  await rollBack();
  await source.cli.run("backup", "backup");
  await setBucket(source, "pub", 'public_read = true\nmax_size = "1MB"');
  await mcAdmin(source, "policy attach s writeonly --user reverted", "policy attach s writeonly --user untouched");
  await source.cli.run("backup", "backup");
  const restore = async (name, ...flags) => {
    const site = await Server.start(scope, name, { secrets: source.secrets });
    const { status, stderr } = await site.cli.attempt("restore", "backup", ...flags);
    assert.equal(status, 0, stderr);
    const access = [await anonymousStatus(site, "pub/file"), await reads(site, "pub/file", "reverted"), await reads(site, "pub/file", "untouched")];
    return { access, stderr };
  };

  await t.test("an edit does not bring back the reverted part of its entry", async () => {
    assert.deepEqual((await restore("edited")).access, [401, false, true]);
  });

  for (const file of ["settings.json", "generation.json"]) {
    await t.test(`a damaged ${file} before the break leaves all access out`, async () => {
      appendFileSync(join(scope.folder, "backup/generations", generation, file), "damage");
      const { access, stderr } = await restore(file);
      assert.deepEqual(access, [401, false, false]);
      assert.match(stderr, new RegExp(`after generation ${generation}.*--credentials-from`));
    });
  }

  await t.test("the flags restore it all", async () => {
    const newest = (await source.json("backup", "backup")).generation;
    const { access } = await restore("asked", `--credentials-from=${newest}`, "--overwrite", "--loosen-settings");
    assert.deepEqual(access, [200, true, true]);
  });
});

test("after a backup of an empty replacement and its restore, a new secret needs no flag", async (t) => {
  const scope = Scope.of(t);
  const [source, replacement] = await startSites(scope);
  await Promise.all([source.put("docs/file", "x"), addUser(source, "ann")]);
  const { generation } = await source.json("backup", "backup");
  await replacement.cli.run("backup", "backup");
  await replacement.cli.run("restore", "backup", `--generation=${generation}`);
  await replacement.cli.run("backup", "backup");
  await mcAdmin(replacement, "user add s ann new-password");
  await replacement.cli.run("backup", "backup");

  const target = await Server.start(scope, "target", { secrets: source.secrets });
  await target.cli.run("restore", "backup");
  assert(await reads(target, "docs/file", "ann", "new-password"));
});
