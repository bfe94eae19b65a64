// A promotion beside a mirror that still runs never undoes what that has brought.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { MIB } from "../harness/server.mjs";
import { until, within } from "../harness/wait.mjs";
import { addUser, mcAdmin, reads } from "./accounts.mjs";
import { AFTER_REVIEW, LAST_REQUEST, overtaken, REHEARSAL } from "./overtaking.mjs";
import { anonymousStatus, corrupt, keysOf, Mirror, reversed, setBucket, startSites } from "./sites.mjs";
import { stallingAt } from "./stalling.mjs";

for (const [delayed, moment] of [[REHEARSAL, "its rehearsal"], [LAST_REQUEST, "its last request"]]) {
  test(`a bucket that became private during ${moment} stays private`, async (t) => {
    const scope = Scope.of(t);
    const [a, b] = await startSites(scope);
    const mirror = new Mirror(scope, a, b);
    await setBucket(a, "docs", "public_read = true");
    await mirror.pass();
    await setBucket(a, "docs", "");
    await a.put("docs/secret", "x");

    const isClosed = delayed === LAST_REQUEST;
    const slow = await overtaken(a, b, delayed, () => mirror.exits(isClosed ? 1 : 0));
    assert.match(await slow.exits(4, "--promote"), /has brought later settings/);
    // A promotion that has refused lets the mirror go on at once.
    if (isClosed) await mirror.pass();
    assert.deepEqual(await keysOf(b, "docs"), ["secret"]);
    await mirror.exits(0, "--promote");
    assert.equal(await anonymousStatus(b, "docs/secret"), 401);
  });
}

/** Two sites, of which the first has a new link to a file whose overwrite cannot cross. */
async function startWithLateLink(t) {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  const mirror = new Mirror(scope, a, b);
  await Promise.all([setBucket(a, "pub", "public_read = true"), a.put("docs/report", "secret")]);
  const earlier = await a.json("share", "create", "docs/report");
  await mirror.pass();
  const body = randomBytes(MIB + 1);
  await a.put("docs/report", body);
  const link = await a.json("share", "create", "docs/report");
  await corrupt(a, [body]);
  return { a, b, mirror, link, earlier };
}

const linksAt = async (site) => (await site.json("share", "list", "docs")).map(({ id }) => id).sort();

test("a link that overtakes its upload after a promotion's review stops it", async (t) => {
  const { a, b, mirror, link } = await startWithLateLink(t);
  const slow = await overtaken(a, b, AFTER_REVIEW, () => mirror.pass(1));
  const output = await slow.exits(4, "--promote");
  assert.match(output, /was not promoted/);
  assert.ok(output.includes(link.id), output);
});

test("with --loosen-settings, such a link is named and turned on", async (t) => {
  const { a, b, mirror, link } = await startWithLateLink(t);
  const slow = await overtaken(a, b, AFTER_REVIEW, () => mirror.pass(1));
  assert.match(await slow.exits(0, "--promote", "--loosen-settings"), new RegExp(`${link.id}.*may be newer than the objects`));
  assert.ok((await linksAt(b)).includes(link.id));
});

test("during a promotion's last request, neither a link nor a file crosses", async (t) => {
  const { a, b, mirror, earlier } = await startWithLateLink(t);
  // Were only links held back, one that has followed a rename would open the next file of the old name.
  await a.put("docs/later", "x");
  let refused;
  const slow = await overtaken(a, b, LAST_REQUEST, async () => {
    refused = await mirror.exits(1);
  });
  await slow.exits(0, "--promote");
  assert.deepEqual(await linksAt(b), [earlier.id]);
  assert.deepEqual(await keysOf(b, "docs"), ["report"]);
  assert.match(refused, /a promotion of its bucket has begun/);
});

test("a link that was sent before a promotion, and arrives during its last request, is refused", async (t) => {
  const { a, b, link, earlier } = await startWithLateLink(t);
  // Unlike a read, the write has the link's metadata.
  const stall = await stallingAt(b, new RegExp(`${link.id}.*created`, "s"));
  const pass = new Mirror(a.scope, a, stall.side).spawn();
  await within(300_000, "the link is held up", stall.complete);
  pass.kill("SIGKILL");
  await pass.exited;
  const slow = await overtaken(a, b, LAST_REQUEST, () => stall.deliver());
  await slow.exits(0, "--promote");
  assert.deepEqual(await linksAt(b), [earlier.id]);
});

/** Kills a promotion whose last request is held up. */
async function killPromotion(a, b) {
  const stall = await stallingAt(b, LAST_REQUEST.text, LAST_REQUEST.count);
  const promotion = new Mirror(a.scope, a, stall.side).spawn("--promote");
  await within(300_000, "the last request is held up", stall.complete);
  promotion.kill("SIGKILL");
  await promotion.exited;
  return stall;
}

async function startMirrored(t) {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  await Promise.all([setBucket(a, "pub", "public_read = true"), a.put("docs/report", "x")]);
  const link = await a.json("share", "create", "docs/report");
  await mirror.pass();
  return { a, b, mirror, link };
}

test("a service waits for a killed promotion, and then brings what it has refused", async (t) => {
  const { a, b, mirror, link } = await startMirrored(t);
  const service = await mirror.follow();
  await killPromotion(a, b);
  await a.cli.run("share", "revoke", "docs", link.id);
  await service.until("it waits", () => service.stderr.includes("bucket docs waits for a promotion"));
  await a.put("docs/later", "x");
  assert.deepEqual([await linksAt(b), await keysOf(b, "docs")], [[link.id], ["report"]]);
  const hasCrossed = async () => (await linksAt(b)).length === 0 && (await keysOf(b, "docs")).includes("later");
  await until("the revocation and the file cross", hasCrossed, 300_000);
});

test("a bucket whose promotion was killed after its last request can be a standby again at once", async (t) => {
  const { a, b, mirror } = await startMirrored(t);
  await (await killPromotion(a, b)).deliver();
  await until("it is promoted", async () => (await anonymousStatus(b, "pub/none")) === 404);
  await a.put("docs/later", "x");
  await mirror.pass(0, "--overwrite");
  assert.deepEqual(await keysOf(b, "docs"), ["later", "report"]);
});

test("a promotion that refuses leaves the buckets closed for an earlier one", async (t) => {
  const { a, b, mirror } = await startMirrored(t);
  await killPromotion(a, b);
  await setBucket(a, "pub", "public_read = true\nversioning = true");
  const second = await overtaken(a, b, LAST_REQUEST, () => mirror.exits(1));
  assert.match(await second.exits(4, "--promote"), /has brought later settings/);
  assert.match(await mirror.exits(1), /a promotion of its bucket has begun/);
});

test("a secret that was replaced during its last request stays replaced", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  const mirror = new Mirror(scope, a, b);
  await Promise.all([setBucket(a, "pub", "public_read = true"), addUser(a, "ann"), a.put("docs/file", "x")]);
  await mirror.pass();
  await mcAdmin(a, "user add s ann new-password");

  const slow = await overtaken(a, b, LAST_REQUEST, () => mirror.exits(1));
  const output = await slow.exits(0, "--promote");
  assert.deepEqual([await reads(b, "docs/file", "ann"), await reads(b, "docs/file", "ann", "new-password")], [false, true]);
  assert.match(output, /secret: replaced/);
});

for (const [callers, wider] of [["anybody", "public_read = true"], ["signed-in users", 'allow = [{ prefix = "", verbs = ["read"] }]']]) {
  test(`a failback does not open the second site's files to ${callers} under a setting that never crossed`, async (t) => {
    const scope = Scope.of(t);
    const [a, b] = await startSites(scope);
    await setBucket(a, "docs", "");
    const mirror = new Mirror(scope, a, b);
    await mirror.pass();
    await setBucket(a, "docs", wider);
    await mirror.exits(0, "--promote");
    await b.put("docs/secret", "private");

    const back = reversed(a, b);
    await back.exits(0, "--overwrite");
    assert.match(await back.exits(4, "--promote"), /own settings of bucket docs give access that the source's do not.*--loosen-settings/);
    await back.exits(0, "--promote", "--loosen-settings", "--dry-run");
    await back.exits(0, "--promote", "--discard-target-changes");
    assert.equal(await anonymousStatus(a, "docs/secret"), 401);
    assert.equal((await a.cli.run("bucket", "show", "docs")).trim(), "");
  });
}
