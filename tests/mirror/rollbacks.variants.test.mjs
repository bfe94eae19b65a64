// Either site returns from an older snapshot, or loses a bucket, around a promotion or a failback.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { until } from "../harness/wait.mjs";
import { addUsers, userReads, WITHDRAWN, withdrawRights } from "./accounts.mjs";
import { fill, keysOf, Mirror, reversed, setBucket, snapshot, startSites } from "./sites.mjs";

const FILE = "docs/file";
const VERSIONED = "versioning = true\n";

async function start(t) {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  return { a, b, mirror: new Mirror(scope, a, b), back: reversed(a, b) };
}

test("in a failback, the users of a rolled-back site are conflicts, and not its own changes", async (t) => {
  const { a, b, mirror, back } = await start(t);
  await a.put(FILE, "x");
  await addUsers(a);
  await mirror.pass();
  const rollBack = await snapshot(a);
  await withdrawRights(a);
  await mirror.pass();
  await rollBack();
  await mirror.exits(0, "--promote");

  const refusal = await back.exits(4, "--overwrite");
  for (const user of ["disabled", "rekeyed", "detached"]) assert.match(refusal, new RegExp(`conflict.*\\(${user}\\)`));
  await back.pass(0, "--overwrite", "--prefer=source");
  await back.exits(0, "--promote");
  await mirror.pass(0, "--overwrite");
  for (const site of [a, b]) assert.deepEqual(await userReads(site, FILE), WITHDRAWN);
});

test("a follower copies the files again that a rolled-back target has lost", async (t) => {
  const { a, b, mirror } = await start(t);
  await a.put(FILE, "x");
  await mirror.pass();
  const rollBack = await snapshot(b);
  const follower = await mirror.follow();
  await fill(a, "docs/new/", 5);
  const hasAll = async () => (await keysOf(b, "docs")).length === 6;
  await follower.until("the files have crossed", hasAll);

  await rollBack();
  await follower.until("the files have crossed again", hasAll);
  assert.deepEqual(await b.list("docs"), await a.list("docs"));
});

test("a revoked link outlasts its tombstone, a drill and a rollback of the source", async (t) => {
  const { a, b, mirror } = await start(t);
  for (const site of [a, b]) {
    await site.stop();
    site.flags.push("--tombstone-expiry-s=1");
    await site.start();
  }
  await a.put(FILE, "x");
  const revoked = await a.json("share", "create", FILE);
  const valid = await a.json("share", "create", FILE);
  const statusAt = async (site, link) => (await site.request("GET", link.url.replace(a.url, ""), { token: null })).status;
  await mirror.pass();
  const rollBack = await snapshot(a);
  const records = await b.metric("held_records");
  await a.cli.run("share", "revoke", "docs", revoked.id);
  const refused = await statusAt(a, revoked);
  assert.notEqual(refused, 200);
  await mirror.pass();
  await until("the target's tombstone has expired", async () => (await b.metric("held_records")) < records);
  await mirror.exits(0, "--promote", "--bucket=docs");
  await mirror.pass(0, "--overwrite");

  await rollBack();
  assert.equal(await statusAt(a, revoked), 200);
  await mirror.pass(0, "--overwrite");
  await mirror.exits(0, "--promote");
  assert.equal(await statusAt(b, revoked), refused);
  assert.equal(await statusAt(b, valid), 200);
});

test("a bucket that was deleted after a drill gets the source's settings again", async (t) => {
  const { a, b, mirror } = await start(t);
  await setBucket(a, "docs", VERSIONED);
  await a.put(FILE, "x");
  await mirror.pass();
  await mirror.exits(0, "--promote", "--bucket=docs");
  const [{ version_id }] = await b.json("versions", "list", FILE);
  await b.cli.run("versions", "purge", FILE, version_id);
  await b.s3.deleteBucket({ Bucket: "docs" });

  assert((await mirror.pass(0, "--overwrite")).equal);
  await mirror.exits(0, "--promote");
  assert.equal(await b.cli.run("bucket", "show", "docs"), VERSIONED);
});

test("a bucket whose deletion never crossed gets its settings again in the failback", async (t) => {
  const { a, b, mirror, back } = await start(t);
  await setBucket(a, "docs", VERSIONED);
  await mirror.pass();
  await a.s3.deleteBucket({ Bucket: "docs" });
  await mirror.exits(0, "--promote");
  await b.put(FILE, "x");

  for (const flag of ["--overwrite", "--promote"]) await back.exits(0, flag);
  await mirror.pass(0, "--overwrite");
  for (const site of [a, b]) assert.equal(await site.cli.run("bucket", "show", "docs"), VERSIONED);
});

test("a snapshot from just before the last change that has crossed is noticed", async (t) => {
  const { a, b, mirror } = await start(t);
  await a.put(FILE, "x");
  const link = await a.json("share", "create", FILE);
  await mirror.pass();
  const follower = await mirror.follow();
  const caughtUp = () => follower.until("it has caught up", async () => (await follower.metric("lag_seconds", "docs")) === 0);
  await caughtUp();
  const rollBack = await snapshot(a);
  await caughtUp();
  await a.cli.run("share", "revoke", "docs", link.id);
  // The link and the pointer that indexes it cross in either order.
  await follower.until("the revocation has crossed", async () => (await follower.metric("deleted_total", "docs")) === 2);
  follower.kill("SIGKILL");
  await rollBack();

  assert.match(await mirror.exits(4), /went back in time/);
  await mirror.exits(0, "--promote");
  assert.notEqual((await b.request("GET", link.url.replace(a.url, ""), { token: null })).status, 200);
});
