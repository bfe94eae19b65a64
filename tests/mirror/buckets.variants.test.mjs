// A bucket that one site has deleted, lost or promoted does not live on unnoticed at the other.

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { test } from "node:test";

import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { USER_RULES } from "../harness/server.mjs";
import { issuerReads } from "./accounts.mjs";
import { altered, anonymousStatus, createSite, keysOf, Mirror, reversed, setBucket, snapshot, startSites } from "./sites.mjs";

const FILE = "docs/users/ann/file";
const PUBLIC = "public_read = true";

/** Two sites after one pass, with `FILE` and the public `pub/file`. */
async function start(t) {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  await Promise.all([setBucket(a, "docs", USER_RULES), setBucket(a, "pub", PUBLIC)]);
  for (const name of [FILE, "pub/file"]) await a.put(name, "x");
  const link = await a.json("share", "create", "pub/file");
  const linkStatusAt = async (site) => (await site.request("GET", link.url.replace(a.url, ""), { token: null })).status;
  const mirror = new Mirror(scope, a, b);
  await mirror.pass();
  return { scope, a, b, link, linkStatusAt, mirror, back: reversed(a, b) };
}

async function deletePublicBucket(site, link) {
  await site.cli.run("share", "revoke", "pub", link.id);
  await site.cli.run("rm", "pub/file");
  await site.cli.run("bucket", "delete", "pub");
}

async function assertEmptyAndPrivate(site, bucket) {
  assert.deepEqual(await keysOf(site, bucket), []);
  assert.equal(await anonymousStatus(site, `${bucket}/file`), 401);
}

test("a failback empties and closes a bucket that the second site has deleted", async (t) => {
  const { a, b, link, linkStatusAt, mirror, back } = await start(t);
  await mirror.exits(0, "--promote");
  await deletePublicBucket(b, link);

  assert.match(await back.exits(4), /bucket pub/);
  for (const flag of ["--overwrite", "--promote"]) await back.exits(0, flag);
  await mirror.pass(0, "--overwrite");
  await mirror.exits(0, "--promote");
  for (const site of [a, b]) await assertEmptyAndPrivate(site, "pub");
  assert.notEqual(await linkStatusAt(a), 200);
});

test("a drilled bucket that the source has deleted is listed, and --overwrite empties and closes it", async (t) => {
  const { a, b, link, mirror } = await start(t);
  await mirror.exits(0, "--promote", "--bucket=pub");
  await deletePublicBucket(a, link);

  assert.match(await mirror.exits(4), /pub\/file/);
  assert.deepEqual(await keysOf(b, "pub"), ["file"]);
  await mirror.pass(0, "--overwrite");
  await mirror.exits(0, "--promote");
  await assertEmptyAndPrivate(b, "pub");
});

for (const side of ["source", "target"]) {
  test(`a public bucket that the target has deleted is a conflict, and its link stays revoked with --prefer ${side}`, async (t) => {
    const { a, b, link, linkStatusAt, mirror, back } = await start(t);
    await deletePublicBucket(a, link);
    await mirror.exits(0, "--promote");
    assert.equal(await linkStatusAt(b), 200);

    assert.match(await back.exits(4, "--overwrite"), /conflict.*bucket pub/);
    await back.pass(0, "--overwrite", `--prefer=${side}`);
    await back.exits(0, "--promote");
    assert.equal(await anonymousStatus(a, "pub/file"), side === "source" ? 200 : 401);
    assert.notEqual(await linkStatusAt(a), 200);
  });
}

for (const covers of [true, false]) {
  test(`a former cluster id brings no credentials to a promotion, if its last standby is ${covers ? "taken over" : "left out"}`, async (t) => {
    const { a, b, mirror } = await start(t);
    const issuers = [new Issuer(), new Issuer()];
    await issuers[0].register(a.cli);
    const rollBack = await snapshot(a);
    await setBucket(a, "late", PUBLIC);
    await a.put("late/file", "x");
    const { token } = await a.json("key", "create", "discarded", "--role=admin");
    await mirror.pass();
    await rollBack({ withNewId: true });
    await issuers[1].register(a.cli);

    if (covers) assert.match(await mirror.exits(4), /late\/file/);
    await mirror.pass(0, "--overwrite", "--prefer=source", ...(covers ? ["--allow-empty-source"] : ["--bucket=docs", "--bucket=pub"]));
    await mirror.exits(0, "--promote");
    assert.deepEqual(await issuerReads(b, FILE, issuers), [false, true]);
    assert.equal((await b.object("GET", FILE, { token })).status, 401);
    if (covers) await assertEmptyAndPrivate(b, "late");
  });
}

test("a wiped source is refused at each start of the mirror", async (t) => {
  const { scope, a, b } = await start(t);
  await a.stop();
  rmSync(a.folder, { recursive: true });
  await a.start();

  // The admin key is in the secrets file, so it outlasts the data.
  const mirror = new Mirror(scope, altered(a, { token_file: "a/admin.key" }), b);
  assert.match(await mirror.exits(4), /pub\/file/);
  await mirror.exits(4, "--follow");
  await a.put("new/file", "x");
  await mirror.exits(4, "--follow");
  assert.deepEqual(await keysOf(b, "pub"), ["file"]);
});

test("two sources with an issuer of one name are promoted in turn", async (t) => {
  const { scope, a, b, mirror } = await start(t);
  const other = Object.assign(await createSite(scope, "other"), { secrets: a.secrets });
  await other.start();
  await other.put("third/file", "x");
  const issuers = [new Issuer(), new Issuer()];
  await Promise.all([issuers[0].register(a.cli), issuers[1].register(other.cli)]);
  await new Mirror(scope, altered(other, { token_file: "a/admin.key" }), b).pass();
  await mirror.pass();

  assert.match(await mirror.exits(4, "--promote"), /two sources have issuer default.*--bucket/);
  assert.deepEqual((await b.json("bucket", "list")).map(({ standby }) => standby), [true, true, true]);
  await mirror.exits(0, "--promote", "--bucket=docs", "--bucket=pub");
  await mirror.exits(0, "--promote", "--bucket=third", "--prefer=target");
  assert.deepEqual(await issuerReads(b, FILE, issuers), [true, false]);
});

test("a promotion warns of a drilled bucket, and of access that the source has withdrawn from it", async (t) => {
  const { a, mirror } = await start(t);
  await mirror.exits(0, "--promote", "--bucket=pub");
  const preview = await mirror.exits(0, "--promote", "--dry-run");
  assert.match(preview, /bucket pub was promoted before/);
  assert.doesNotMatch(preview, /more access/);

  await setBucket(a, "pub", "");
  await mirror.pass(0, "--bucket=docs");
  assert.match(await mirror.exits(0, "--promote"), /bucket pub was promoted before.*more access/);
});
