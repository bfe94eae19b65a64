// What a mirror copies between two clusters, and what it refuses to destroy.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";

import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { MIB, Server, USER_RULES } from "../harness/server.mjs";
import { altered, fill, history, Mirror, ODD_KEYS, setBucket, startSites, UNCHANGED, versions } from "./sites.mjs";

test("a mirror between clusters", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  const [mirror, issuer, Bucket] = [new Mirror(scope, a, b), new Issuer(), "docs"];
  const put = async (Key, Body, more) => (await a.s3.putObject({ Bucket, Key, Body, ...more })).VersionId;
  const assertEqual = async () => {
    for (const read of [versions, history]) assert.deepEqual(await read(b, Bucket), await read(a, Bucket));
  };
  await issuer.register(a.cli);
  await a.put("docs/plan", "before versioning");
  await setBucket(a, Bucket, `versioning = true\n[lock]\n${USER_RULES}`);
  const ids = [await put("plan", "one", { Tagging: "stage=draft" }), await put("plan", randomBytes(2 * MIB)), await put("plan", Buffer.alloc(0))];

  await t.test("copies versions with their ids, times, owners, tags, locks and markers", async () => {
    for (const key of [...ODD_KEYS, "a//b", "folder/", "gone", "k".repeat(1024)]) await put(key, key);
    await put("typed", "x", { ContentType: "text/x-a", CacheControl: "no-store", Metadata: { by: "ann" } });
    await put("locked", "x", { ObjectLockMode: "COMPLIANCE", ObjectLockRetainUntilDate: new Date(Date.now() + 86_400_000), ObjectLockLegalHoldStatus: "ON" });
    await a.put("docs/users/ann/own", "x", { authorization: `Bearer ${issuer.token("ann")}` });
    await a.cli.run("rm", "docs/gone");
    assert.equal((await mirror.pass()).copied, (await versions(a, Bucket)).length);
    await assertEqual();
    assert.deepEqual(await b.list(Bucket), await a.list(Bucket));
    assert.deepEqual(await mirror.pass(), UNCHANGED);
  });

  await t.test("leaves a standby that even an administrator cannot change", async () => {
    for (const call of ["putObject", "deleteObject"]) await assert.rejects(b.s3[call]({ Bucket, Key: "plan", Body: "x" }), /standby/);
    for (const command of ["rm docs/plan", "mv docs/plan docs/other", "trash undelete docs/gone", "versions purge docs/plan --all", "versions lock docs/plan --hold"]) {
      assert.match((await b.cli.attempt(...command.split(" "))).stderr, /standby/, command);
    }
    await assertEqual();
  });

  await t.test("follows each kind of change, a new bucket and restarts of both sides", async () => {
    const follower = await mirror.follow();
    const untilEqual = async (change) => {
      const wanted = await versions(a, Bucket);
      await follower.until(`the target follows ${change}`, async () => isDeepStrictEqual(await versions(b, Bucket), wanted));
    };
    for (const command of [
      "rm docs/plan",
      "trash undelete docs/plan",
      "cp docs/typed docs/plan",
      `versions purge docs/plan ${ids[1]}`,
      `versions lock docs/plan ${ids[2]} --mode=governance --for=1d`,
      `versions lock docs/plan ${ids[2]} --mode=governance --for=1h --bypass-governance`,
      `versions purge docs/plan ${ids[2]} --bypass-governance`,
      "versions lock docs/locked --release",
      "set-metadata docs/typed --meta=by=bob",
      "mv docs/users/ann/own docs/moved",
      "trash purge docs/gone",
    ]) {
      await a.cli.run(...command.split(" "));
      await untilEqual(command);
    }
    const old = { Bucket, Key: "plan", VersionId: ids[0] };
    await a.s3.putObjectTagging({ ...old, Tagging: { TagSet: [{ Key: "stage", Value: "final" }] } });
    await follower.until("an old version has its new tag", async () => (await b.s3.getObjectTagging(old)).TagSet[0].Value === "final");
    for (const site of [b, a]) await site.put("both/cat", site.name);
    await follower.until("it reports a new bucket that the target has too", () => /bucket both/.test(follower.stderr));
    await a.put("later/cat", "meow");
    await follower.until("the new bucket is copied", async () => (await follower.metric("copied_bytes_total", "later")) === 4);
    assert.equal((await b.object("GET", "later/cat")).text, "meow");
    for (const site of [a, b]) {
      await site.stop("SIGKILL");
      await site.start();
      await put("plan", site.name);
      await untilEqual(`a restart of ${site.name}`);
    }
    await assertEqual();
    assert.equal((await b.object("GET", "both/cat")).text, b.name);
    assert.equal(await follower.metric("held_deletes", Bucket), 0);
  });
});

test("a mirror deletes nothing by surprise", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  const open = await Server.start(scope, "open");
  open.config = { url: open.url };
  const between = (from, to) => new Mirror(scope, from, to, "--bucket=docs");
  const mirror = between(a, b);
  const count = async (site = b) => (await site.list("docs")).length;
  await setBucket(a, "docs", "");
  await fill(a, "docs/old/", 101);
  await fill(a, "docs/kept/", 5);

  await t.test("a dry run lists the copies, and creates nothing", async () => {
    assert.match(await mirror.exits(0, "--dry-run"), /kept\/4/);
    assert.deepEqual(await b.json("bucket", "list"), []);
  });
  await mirror.pass();

  await t.test("an open target, a different source and the wrong direction are refused", async () => {
    assert.match(await between(a, open).exits(2), /secure it first/);
    assert.equal(await count(open), 0);
    await open.put("docs/other", "x");
    assert.match(await between(open, b).exits(4, "--max-deletes=1000"), /kept\/0/);
    assert.match(await between(open, b).exits(2, "--overwrite", "--follow"), /--overwrite/);
    assert.match(await between(b, b).exits(2, "--overwrite"), /both the source and the target/);
    assert.match(await between(b, altered(a, { token_file: "a/admin.key" })).exits(4, "--overwrite"), /check the direction/);
    assert.equal(await count(), 106);
  });

  await t.test("a source that is only partly readable is refused", async () => {
    const token_file = await a.cli.file(await a.cli.run("key", "create", "narrow", "--bucket=docs", "--prefix=kept/"));
    await between(altered(a, { token_file }), b).exits(6, "--max-deletes=1000");
    assert.equal(await count(), 106);
  });

  await t.test("101 deletes are held until they are allowed, and copying continues", async () => {
    await a.cli.run("rm", "-r", "docs/old/");
    await a.put("docs/new", "x");
    assert.deepEqual(await mirror.pass(1), { ...UNCHANGED, equal: false, copied: 1, copied_bytes: 1, held_deletes: 101 });
    assert.match(await mirror.exits(0, "--dry-run", "--max-deletes=101"), /old\/100/);
    assert.equal(await count(), 107);
    assert.deepEqual(await mirror.pass(0, "--max-deletes=101"), { ...UNCHANGED, deleted: 101 });
  });

  await t.test("a follower stops deleting at the limit", async () => {
    const follower = await mirror.follow("--max-deletes=2");
    await a.put("docs/new", "y");
    await follower.until("it follows", () => follower.metric("copied_total", "docs"));
    await a.cli.run("rm", "-r", "docs/kept/");
    await follower.until("it holds deletes", async () => (await follower.metric("held_deletes", "docs")) >= 3);
    await follower.stop();
    assert((await count()) >= 4);
  });

  await t.test("a source may empty within the limit", async () => {
    await a.cli.run("rm", "docs/new");
    await mirror.pass();
    assert.equal(await count(), 0);
  });

  await t.test("a follower keeps its copy when an empty cluster takes the source's address", async () => {
    await a.put("docs/last", "x");
    const follower = await between(altered(a, { token_file: "a/admin.key" }), b).follow("--allow-empty-source");
    await follower.until("it follows", count);
    await a.stop("SIGKILL");
    await follower.until("the lag grows", async () => (await follower.metric("lag_seconds", "docs")) > 4);
    a.folder += "-new";
    await a.start();
    await a.put("docs/other", "x");
    assert.equal(await follower.ended(), 4);
    assert.deepEqual((await b.list("docs")).map(({ key }) => key), ["last"]);
  });
});
