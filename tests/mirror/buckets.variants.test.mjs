// A bucket that one site has deleted, lost or promoted does not live on unnoticed at the other.

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { test } from "node:test";

import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber, USER_RULES } from "../harness/server.mjs";
import { issuerReads } from "./accounts.mjs";
import { altered, anonymousStatus, createSite, keysOf, Mirror, reversed, s3Side, setBucket, snapshot, startSites } from "./sites.mjs";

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

/** Adds a second source, whose `third/file` has crossed. */
async function startTwoSources(t) {
  const sites = await start(t);
  const other = Object.assign(await createSite(sites.scope, "other"), { secrets: sites.a.secrets });
  await other.start();
  await other.put("third/file", "x");
  const otherMirror = new Mirror(sites.scope, altered(other, { token_file: "a/admin.key" }), sites.b);
  await otherMirror.pass();
  return { ...sites, other, otherMirror };
}

const standbysOf = async (site) => (await site.json("bucket", "list")).filter(({ standby }) => standby).map(({ name }) => name);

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
    const output = await mirror.exits(0, "--promote");
    assert.equal(/replaced the source of late, so no keys/.test(output), !covers, output);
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
  const { scope, a, b, mirror, other, otherMirror } = await startTwoSources(t);
  const issuers = [new Issuer(), new Issuer()];
  await Promise.all([issuers[0].register(a.cli), issuers[1].register(other.cli)]);
  await otherMirror.pass();
  await mirror.pass();

  const withoutSource = new Mirror(scope, { config: {} }, b);
  assert.match(await withoutSource.exits(4, "--promote"), /two sources have issuer default.*--bucket/);
  assert.deepEqual(await standbysOf(b), ["docs", "pub", "third"]);
  await mirror.exits(0, "--promote", "--bucket=docs", "--bucket=pub");
  await mirror.exits(0, "--promote", "--bucket=third", "--prefer=target");
  assert.deepEqual(await issuerReads(b, FILE, issuers), [true, false]);
});

test("a promotion leaves another source's standbys alone, also when repeated", async (t) => {
  const { a, b, mirror, other, otherMirror } = await startTwoSources(t);
  await a.stop();
  for (const round of ["first", "repeated"]) {
    const output = await mirror.exits(0, "--promote");
    assert.deepEqual(await standbysOf(b), ["third"], round);
    assert.match(output, /bucket third mirrors another source/);
  }
  await other.put("third/new", "x");
  assert.equal((await otherMirror.pass()).copied, 1);
});

test("a new bucket that is another source's standby is left out, and can be taken over alone", async (t) => {
  const { a, b, mirror, other, otherMirror } = await startTwoSources(t);
  const { token } = await a.json("key", "create", "app");
  await mirror.pass();
  for (const name of ["pub/file", "third/new"]) await other.put(name, "other");

  assert.match(await otherMirror.exits(1), /bucket pub/);
  assert.deepEqual(await keysOf(b, "third"), ["file", "new"]);
  assert.equal((await b.object("GET", "pub/file")).text, "x");
  await otherMirror.pass(0, "--bucket=pub", "--overwrite", "--prefer=source");
  await otherMirror.pass();
  assert.equal((await b.object("GET", "pub/file")).text, "other");
  await mirror.exits(0, "--promote");
  assert.deepEqual(await standbysOf(b), ["pub", "third"]);
  assert.equal((await b.object("GET", FILE, { token })).text, "x");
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

test("emptied standbys of deleted buckets do not count towards the limit of 200", async (t) => {
  const { a, b, link, mirror } = await start(t);
  await forEachNumber(198, (number) => a.s3.createBucket({ Bucket: `old-${number}` }));
  await mirror.pass();
  await forEachNumber(198, (number) => a.s3.deleteBucket({ Bucket: `old-${number}` }));
  await deletePublicBucket(a, link);
  await a.put("new/file", "x");

  await mirror.pass();
  assert.deepEqual(await keysOf(b, "new"), ["file"]);
  assert.deepEqual(await keysOf(b, "pub"), []);
});

test("a follower goes on after the standby of a deleted bucket is deleted", async (t) => {
  const { a, b, mirror } = await start(t);
  await setBucket(a, "old", "");
  await mirror.pass();
  await a.cli.run("bucket", "delete", "old");
  const follower = await mirror.follow();
  const cross = async (name) => {
    await a.put(name, "x");
    await follower.until(`${name} is copied`, async () => (await b.object("GET", name)).status === 200);
  };
  await cross("docs/before");

  await b.cli.run("bucket", "delete", "old");
  await follower.until("the deletion is noticed", () => /bucket old was deleted at both sites/.test(follower.stderr));
  await cross("docs/after");
  await cross("old/again");
});

for (const [feature, settings] of Object.entries({ versioning: "versioning = true", "Object Lock": "versioning = true\n[lock]" })) {
  test(`a standby that keeps the ${feature} of a recreated bucket is not reported as equal`, async (t) => {
    const { a, mirror } = await start(t);
    await setBucket(a, "again", settings);
    assert((await mirror.pass()).equal);
    await a.cli.run("bucket", "delete", "again");
    await setBucket(a, "again", PUBLIC);

    for (const round of ["first", "repeated"]) {
      const { equal, kept } = await mirror.pass();
      assert.deepEqual({ round, equal, kept }, { round, equal: false, kept: 1 });
    }
    assert.match(await mirror.exits(0), /bucket again.*cannot be turned off/);
  });
}

test("an unencrypted Holdfast is a source through S3", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  await a.put(FILE, "x");
  const { id, token } = await a.json("key", "create", "reader", "--role=admin");
  await new Mirror(scope, s3Side(scope, a.url, id, token), b).exits(0);
  assert.equal((await b.object("GET", FILE)).status, 200);
});
