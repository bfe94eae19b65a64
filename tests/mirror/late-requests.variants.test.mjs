// A request of a killed mirror can arrive after the next pass has found both sites equal. It must not change the target then.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Link } from "../harness/link.mjs";
import { Scope } from "../harness/scope.mjs";
import { MIB } from "../harness/server.mjs";
import { until, within } from "../harness/wait.mjs";
import { altered, anonymousStatus, history, Mirror, reversed, setBucket, startSites, versions } from "./sites.mjs";
import { EDIT, PURGE, stallingAt } from "./stalling.mjs";

const KEY = "kept/key";
const NAME = { Bucket: "kept", Key: "key" };

async function start(t) {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  await setBucket(a, "kept", "versioning = true\nobject_acls = true");
  await a.put(KEY, "first");
  await mirror.pass();
  return { a, b, mirror };
}

/** Ends a pass whose request is held up. */
async function killAtStall(link, pass) {
  await within(300_000, "the request is held up", link.complete);
  pass.kill("SIGKILL");
  await pass.exited;
}

describe("a late request of a mirror", { concurrency: 2 }, () => {
  test("purges no later version with the same id", async (t) => {
    const { a, b, mirror } = await start(t);
    await mirror.exits(0, "--promote");
    await a.put(KEY, "never crossed");
    const link = await stallingAt(a, PURGE);
    await killAtStall(link, new Mirror(a.scope, b, altered(link.side, { token_file: "a/admin.key" })).spawn("--overwrite"));
    await b.put(KEY, "after the failover");
    await reversed(a, b).exits(0, "--overwrite");

    await link.deliver();
    assert.deepEqual(await history(a, "kept"), await history(b, "kept"));
  });

  test("does not undo a later edit", async (t) => {
    const { a, b, mirror } = await start(t);
    const tags = (Value) => [{ Key: "state", Value }];
    await a.s3.putObjectTagging({ ...NAME, Tagging: { TagSet: tags("earlier") } });
    const link = await stallingAt(b, EDIT);
    await killAtStall(link, new Mirror(a.scope, a, link.side).spawn());
    await a.s3.putObjectTagging({ ...NAME, Tagging: { TagSet: tags("later") } });
    await mirror.exits(0);

    await link.deliver();
    assert.deepEqual((await b.s3.getObjectTagging(NAME)).TagSet, tags("later"));
  });

  test("does not publish an object that is private again", async (t) => {
    const { a, b, mirror } = await start(t);
    await a.s3.putObjectAcl({ ...NAME, ACL: "public-read" });
    const link = await stallingAt(b, EDIT);
    await killAtStall(link, new Mirror(a.scope, a, link.side).spawn());
    await a.s3.putObjectAcl({ ...NAME, ACL: "private" });
    await mirror.exits(0);

    await link.deliver();
    await mirror.exits(0, "--promote");
    assert.equal(await anonymousStatus(b, KEY), 401);
  });

  test("does not bring back an object that was deleted", async (t) => {
    const { a, b, mirror } = await start(t);
    await a.put("plain/stays", "x");
    await mirror.pass();
    await a.put("plain/key", "a body that arrives late");
    const link = await stallingAt(b, /a body that arrives late/);
    await killAtStall(link, new Mirror(a.scope, a, link.side).spawn());
    await a.object("DELETE", "plain/key");
    await mirror.exits(0);

    await link.deliver();
    assert.equal((await b.object("GET", "plain/key")).status, 404);
  });

  test("is not refused because another bucket was compared", async (t) => {
    const { a, b, mirror } = await start(t);
    await a.put("other/key", "x");
    await a.put(KEY, "a body that arrives late");
    const link = await stallingAt(b, /a body that arrives late/);
    await killAtStall(link, new Mirror(a.scope, a, link.side, "--bucket=kept").spawn());
    await mirror.exits(0, "--bucket=other");

    await link.deliver();
    assert.deepEqual(await history(b, "kept"), await history(a, "kept"));
  });
});

test("a follower repeats a write that is refused because of a later pass", async (t) => {
  const { a, b, mirror } = await start(t);
  const follower = await mirror.follow();
  const cross = async (name) => {
    await a.put(name, "x");
    await follower.until(`${name} is copied`, async () => (await b.object("GET", name)).status === 200);
  };
  await cross("kept/before");
  await mirror.exits(0);
  await cross("kept/after");
  assert.doesNotMatch(follower.stderr, /kept\/after/);
});

describe("the late edit of a pass that was killed beside a follower", { concurrency: 2 }, () => {
  /** The source reverts a change before the follower sees it, so the follower finds the key equal. */
  async function deliverReverted({ a, b, mirror }, change, revert) {
    const follower = await mirror.follow();
    const cross = async (name) => {
      await a.put(name, "x");
      await follower.until(`${name} is copied`, async () => (await b.object("GET", name)).status === 200);
      await follower.until("the lag ends", async () => (await follower.metric("lag_seconds", "kept")) === 0);
    };
    await cross("kept/before");

    follower.kill("SIGSTOP");
    await change();
    const link = await stallingAt(b, EDIT);
    await killAtStall(link, new Mirror(a.scope, a, link.side).spawn());
    await revert();
    follower.kill("SIGCONT");
    await cross("kept/after");
    await follower.stop();
    await link.deliver();
  }

  test("does not publish an object that is private again", async (t) => {
    const sites = await start(t);
    const setAcl = (ACL) => () => sites.a.s3.putObjectAcl({ ...NAME, ACL });
    await deliverReverted(sites, setAcl("public-read"), setAcl("private"));
    await sites.mirror.exits(0, "--promote");
    assert.equal(await anonymousStatus(sites.b, KEY), 401);
  });

  test("does not change an older version", async (t) => {
    const sites = await start(t);
    const { a, b, mirror } = sites;
    const { Versions } = await a.s3.listObjectVersions({ Bucket: "kept" });
    const old = { ...NAME, VersionId: Versions[0].VersionId };
    const tags = (Value) => [{ Key: "state", Value }];
    const setTag = (value) => () => a.s3.putObjectTagging({ ...old, Tagging: { TagSet: tags(value) } });
    await a.put(KEY, "second");
    await setTag("first")();
    await mirror.pass();
    await deliverReverted(sites, setTag("reverted"), setTag("first"));
    assert.deepEqual((await b.s3.getObjectTagging(old)).TagSet, tags("first"));
  });
});

describe("a pass whose write another pass has fenced", { concurrency: 2 }, () => {
  /** Resolves to the changes that the slower pass reports. */
  async function overtake({ a, b, mirror }, request, revert) {
    const link = await stallingAt(b, request);
    const slower = new Mirror(a.scope, a, link.side).pass();
    await within(300_000, "the request is held up", link.stalled);
    await revert();
    await mirror.exits(0);
    link.resume();
    const { copied, edited, deleted } = await slower;
    return { copied, edited, deleted };
  }
  const NO_CHANGES = { copied: 0, edited: 0, deleted: 0 };

  test("does not repeat an edit that the source has reverted", async (t) => {
    const sites = await start(t);
    const setAcl = (ACL) => sites.a.s3.putObjectAcl({ ...NAME, ACL });
    await setAcl("public-read");
    assert.deepEqual(await overtake(sites, EDIT, () => setAcl("private")), NO_CHANGES);
  });

  test("does not repeat a put of an object that the source has deleted", async (t) => {
    const sites = await start(t);
    const { a, mirror } = sites;
    await a.put("plain/stays", "x");
    await mirror.pass();
    await a.put("plain/key", "a body that arrives late");
    const changes = await overtake(sites, /a body that arrives late/, () => a.object("DELETE", "plain/key"));
    assert.deepEqual(changes, NO_CHANGES);
  });
});

test("a pass fences a mirror that began during its comparison", async (t) => {
  const { a, b, mirror } = await start(t);
  // A comparison reads this record between its fence and its listing.
  const slow = await stallingAt(b, /rebuilding\/kept/);
  const pass = new Mirror(a.scope, a, slow.side).spawn();
  await within(300_000, "the comparison has begun", slow.stalled);
  pass.kill("SIGSTOP");
  await a.s3.putObjectAcl({ ...NAME, ACL: "public-read" });
  const link = await stallingAt(b, EDIT);
  await killAtStall(link, new Mirror(a.scope, a, link.side).spawn());
  await a.s3.putObjectAcl({ ...NAME, ACL: "private" });
  slow.resume();
  pass.kill("SIGCONT");
  assert.equal(await within(300_000, pass.name, pass.exited), 0, pass.stderr);

  await link.deliver();
  await mirror.exits(0, "--promote");
  assert.equal(await anonymousStatus(b, KEY), 401);
});

test("two followers do not fence each other for every key", async (t) => {
  const { a, b } = await start(t);
  let raises = 0;
  const countRaises = (chunk) => {
    if (/shared..false/s.test(chunk)) raises++;
    return false;
  };
  const link = await stallingAt(b, { test: countRaises });
  const followers = [];
  for (let count = 0; count < 2; count++) followers.push(await new Mirror(a.scope, a, link.side).follow());
  const began = performance.now();
  for (let number = 0; number < 40; number++) {
    await a.put(`kept/${number}`, "x");
    await followers[0].until(`kept/${number} is copied`, async () => (await b.object("GET", `kept/${number}`)).status === 200);
    await sleep(200);
  }
  // In five seconds, each may fence once alone and once beside the other, and repeat a fence that has lost a race.
  const periods = 1 + Math.ceil((performance.now() - began) / 5000);
  assert(raises >= 2 && raises <= 6 * periods, `${raises} fences in ${periods} periods`);
  for (const follower of followers) await follower.until("the lag ends", async () => (await follower.metric("lag_seconds", "kept")) === 0);
});

test("a follower removes an object that was deleted during its upload, although its watch missed that", async (t) => {
  const { a, b } = await start(t);
  await a.put("plain/stays", "x");
  const toSource = await Link.open(a.scope, a.port);
  const toTarget = await stallingAt(b, /a body that arrives late/);
  const follower = await new Mirror(a.scope, altered(a, { url: toSource.url, endpoints_only: true }), toTarget.side).follow();
  const hasCaughtUp = async () => (await follower.metric("lag_seconds", "plain")) === 0;
  await follower.until("it has caught up", hasCaughtUp);
  await a.put("plain/key", "a body that arrives late ".repeat(50_000));
  await within(300_000, "the upload is held up", toTarget.stalled);
  toSource.disconnect();
  await a.object("DELETE", "plain/key");
  await a.put("plain/unwatched", "x");
  toSource.reconnect();
  // The mirror must first give up the connection that is held up, which takes over a minute.
  await until("a comparison has listed the bucket", async () => (await b.object("GET", "plain/unwatched")).status === 200, 300_000);

  toTarget.resume();
  await follower.until("it has caught up again", hasCaughtUp);
  assert.equal((await b.object("GET", "plain/key")).status, 404);
});

test("a comparison does not let a promotion publish a version whose purge waits for a later upload", async (t) => {
  const { a, b, mirror } = await start(t);
  await a.put("kept/other", "x");
  const follower = await mirror.follow("--bandwidth=1M", "--max-deletes=0");
  await follower.until("it has caught up", async () => (await follower.metric("lag_seconds", "kept")) === 0);
  const [purged, held] = (await a.s3.listObjectVersions({ Bucket: "kept" })).Versions;
  await a.put(KEY, randomBytes(100 * MIB));
  await follower.until("the upload runs", async () => (await follower.metric("copied_bytes_total", "kept")) > 1);
  await a.s3.deleteObject({ ...NAME, VersionId: purged.VersionId });
  await setBucket(a, "kept", "versioning = true\npublic_read = true");
  await follower.until("the settings cross", async () => (await b.cli.run("bucket", "show", "kept")).includes("public_read"));
  // A held delete starts a comparison. One that passed over the busy key would end within the pause.
  await a.s3.deleteObject({ Bucket: "kept", Key: held.Key, VersionId: held.VersionId });
  await sleep(5000);

  await a.stop("SIGKILL");
  await follower.stop();
  assert.match(await mirror.exits(4, "--promote", "--held-deletes=apply"), /--loosen-settings/);
});

test("a null version that is overwritten during a pass does not give its date to other versions", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const setVersioning = (Status) => a.s3.putBucketVersioning({ Bucket: "kept", VersioningConfiguration: { Status } });
  await a.put(KEY, "old null");
  await setVersioning("Enabled");
  await a.put(KEY, "numbered");
  await setVersioning("Suspended");
  const link = await stallingAt(a, /key.{1,40}null/s);
  const pass = new Mirror(a.scope, link.side, b).spawn();
  await within(300_000, "the read of the null version is held up", link.stalled);
  await a.put(KEY, "new null");
  link.resume();
  assert.equal(await within(300_000, pass.name, pass.exited), 0);
  assert.deepEqual(await versions(b, "kept"), await versions(a, "kept"));
});

test("a follower holds a delete once a pass beside it has used up the limit", async (t) => {
  const { a, b, mirror } = await start(t);
  for (const key of ["first", "second", "stays"]) await a.put(`plain/${key}`, "x");
  const follower = await mirror.follow("--max-deletes=1");
  const hasCaughtUp = async () => (await follower.metric("lag_seconds", "plain")) === 0;
  await follower.until("it has caught up", hasCaughtUp);
  follower.kill("SIGSTOP");
  await a.object("DELETE", "plain/first");
  await mirror.exits(0, "--max-deletes=1");
  await a.object("DELETE", "plain/second");
  follower.kill("SIGCONT");
  await follower.until("it holds the delete", async () => (await follower.metric("held_deletes", "plain")) === 1);
  assert.equal((await b.object("GET", "plain/second")).status, 200);
});
