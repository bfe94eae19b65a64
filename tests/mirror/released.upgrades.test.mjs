// Second sites that 0.3.0 has made or promoted, and mirrors in the middle of an upgrade.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { Server, USER_RULES } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { buildReleased } from "../upgrade/build.mjs";
import { share } from "./accounts.mjs";
import { LAST_REQUEST, overtaken } from "./overtaking.mjs";
import { anonymousStatus, createSite, fill, Mirror, reversed, setBucket, snapshot, startSites, UNCHANGED } from "./sites.mjs";

const FILE = "docs/users/ann/file";

/** Two sites of 0.3.0, after one pass of its mirror. */
async function startReleased(t) {
  const scope = Scope.of(t);
  const { binary } = buildReleased("82564f5b", scope.folder);
  const [a, b] = await startSites(scope, binary);
  const issuer = new Issuer();
  await Promise.all([setBucket(a, "docs", `public_read = true\n${USER_RULES}`), issuer.register(a.cli)]);
  await a.put(FILE, "x");
  await fill(a, "docs/many/", 5);
  const shared = await share(a, FILE, issuer);
  const released = Object.assign(new Mirror(scope, a, b), { binary });
  await released.pass();
  return { a, b, shared, released, mirror: new Mirror(scope, a, b) };
}

async function upgrade(site) {
  await site.stop();
  await site.start();
  await until(`${site.name} has left level 4`, async () => (await site.cli.status()).feature_level > 4);
}

test("a standby of 0.3.0 continues through the upgrade of both sites", async (t) => {
  const { a, b, shared, mirror } = await startReleased(t);
  assert.match(await mirror.exits(1), /level 5.*a failback with it would undo/);
  await upgrade(b);
  assert.deepEqual(await mirror.pass(), UNCHANGED);

  // A source of 0.3.0 gives no evidence, so the loss of most of a bucket is held.
  await a.cli.run("rm", "docs/many/0");
  assert.equal((await mirror.pass()).deleted, 1);
  await a.cli.run("rm", "-r", "docs/many/");
  assert.equal((await mirror.pass(1)).held_deletes, 4);
  await upgrade(a);
  assert.equal((await mirror.pass()).deleted, 4);

  const rollBack = await snapshot(a);
  await a.put(FILE, "newer");
  await mirror.pass();
  await rollBack();
  assert.match(await mirror.exits(4), /went back in time/);
  await mirror.exits(0, "--promote");
  assert.equal((await b.object("GET", FILE, { token: null })).text, "newer");
  assert.equal(await shared.countWorkingAt(b), 3);
});

test("a standby of 0.3.0 that gives access needs --loosen-settings without a pass of the new mirror", async (t) => {
  const { a, b, shared, released, mirror } = await startReleased(t);
  await a.put("private/file", "x");
  await released.pass();
  await a.stop();
  await upgrade(b);
  assert.match(await mirror.exits(4, "--promote"), /bucket docs.*--loosen-settings/);
  await mirror.exits(0, "--promote", "--bucket=private");
  assert.equal(await anonymousStatus(b, FILE), 401);
  await mirror.exits(0, "--promote", "--loosen-settings");
  assert.equal(await anonymousStatus(b, FILE), 200);
  assert.equal(await shared.countWorkingAt(b), 3);
});

test("the mirror of 0.3.0 copies and promotes between upgraded sites", async (t) => {
  const { a, b, shared, released } = await startReleased(t);
  for (const [number, site] of [b, a].entries()) {
    await upgrade(site);
    await a.put(FILE, site.name);
    await a.cli.run("rm", `docs/many/${number}`);
    await released.pass();
    assert.deepEqual(await b.list("docs"), await a.list("docs"));
  }
  await released.exits(0, "--promote");
  assert.equal(await anonymousStatus(b, FILE), 200);
  assert.equal(await shared.countWorkingAt(b), 3);
});

test("after a promotion by 0.3.0, a failback treats each difference as a conflict", async (t) => {
  const { a, b, shared, released, mirror } = await startReleased(t);
  await Promise.all([setBucket(a, "docs", USER_RULES), shared.revokeAt(a), a.put("docs/stranded", "x")]);
  await released.exits(0, "--promote");
  await b.put(FILE, "promoted");
  await Promise.all([a, b].map(upgrade));

  const back = reversed(a, b);
  assert.match(await back.exits(4), /docs\/stranded/);
  assert.match(await back.exits(4, "--overwrite"), /conflict.*bucket docs/);
  await back.pass(0, "--overwrite", "--prefer=target");
  await back.exits(0, "--promote");
  assert.deepEqual(await a.list("docs"), await b.list("docs"));
  assert.equal(await anonymousStatus(a, FILE), 401);
  assert.equal(await shared.countWorkingAt(a), 0);
  assert((await mirror.pass(0, "--overwrite")).equal);
});

for (const version of ["0.3.0", "0.4.0"]) {
  test(`a mirror of ${version} that overtakes a promotion keeps a bucket of a 0.3.0 source private`, async (t) => {
    const { a, b, released, mirror } = await startReleased(t);
    await upgrade(b);
    await mirror.pass();
    await setBucket(a, "docs", "");
    await a.put("docs/secret", "x");

    const isReleased = version === "0.3.0";
    const slow = await overtaken(a, b, LAST_REQUEST, () => (isReleased ? released.pass() : mirror.exits(1)));
    assert.match(await slow.exits(isReleased ? 0 : 4, "--promote"), /has brought later settings/);
    if (!isReleased) {
      await mirror.pass();
      await mirror.exits(0, "--promote");
    }
    assert.equal((await b.object("GET", "docs/secret")).text, "x");
    assert.equal(await anonymousStatus(b, "docs/secret"), 401);
  });
}

test("a link that a mirror of 0.3.0 brings during a promotion's last request is named", async (t) => {
  const { a, b, released, mirror } = await startReleased(t);
  await upgrade(b);
  await mirror.pass();
  const link = await a.json("share", "create", FILE);

  const slow = await overtaken(a, b, LAST_REQUEST, () => released.pass());
  const output = await slow.exits(4, "--promote");
  assert.match(output, /was promoted, but/);
  assert.ok(output.includes(link.id), output);
});

test("a backup from after a return to a snapshot of 0.3.0 does not reopen a bucket", async (t) => {
  const scope = Scope.of(t);
  const { binary } = buildReleased("82564f5b", scope.folder);
  const [a, b] = await startSites(scope, binary);
  await Promise.all([setBucket(a, "docs", "public_read = true"), a.put(FILE, "x")]);
  const rollBack = await snapshot(a, binary);
  await Promise.all([a, b].map(upgrade));
  await setBucket(a, "docs", "");
  await a.cli.run("backup", "backup");
  await rollBack();
  await a.cli.run("backup", "backup");

  await b.cli.run("restore", "backup");
  assert.equal((await b.object("GET", FILE)).text, "x");
  assert.equal(await anonymousStatus(b, FILE), 401);
});

test("backups of 0.3.0 show a rollback by a revoked key, and a deleted bucket by their other objects", async (t) => {
  const scope = Scope.of(t);
  const { binary } = buildReleased("82564f5b", scope.folder);
  const site = await createSite(scope, "source");
  await site.start(binary);
  await Promise.all([setBucket(site, "pub", "public_read = true"), site.put("pub/file", "x"), site.put(FILE, "x")]);
  const restoredStatus = async (name, ...flags) => {
    const target = await Server.start(scope, name, { secrets: site.secrets });
    await target.cli.run("restore", "backup", ...flags);
    assert.deepEqual(await target.json("key", "list"), []);
    return anonymousStatus(target, "pub/file");
  };
  const { generation } = await site.json("backup", "backup");
  await site.cli.run("rm", "pub/file");
  await site.cli.run("bucket", "delete", "pub");
  await site.cli.run("backup", "backup");
  assert.equal(await restoredStatus("deleted", `--generation=${generation}`), 401);

  await setBucket(site, "pub", "public_read = true");
  const key = await site.json("key", "create", "app");
  const rollBack = await snapshot(site, binary);
  await Promise.all([setBucket(site, "pub", ""), site.cli.run("key", "revoke", key.id)]);
  await site.cli.run("backup", "backup");
  await rollBack();
  await site.cli.run("backup", "backup", "--keep=1");
  assert.equal(await restoredStatus("reverted"), 401);
});
