// A mirror never destroys the only good copy, and still follows ordinary deletes.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Scope } from "../harness/scope.mjs";
import { forEachNumber } from "../harness/server.mjs";
import { Store, secretOf } from "../s3/minio/stores.mjs";
import { deploy, release } from "../sites/sites.mjs";
import { createSite, fill, keysOf, Mirror, s3Side, setBucket, snapshot, startSites, versions } from "./sites.mjs";

describe("losses", { concurrency: 2 }, () => {
  test("a follower stops and alerts when its source restarts from an older snapshot, until --overwrite", async (t) => {
    const scope = Scope.of(t);
    const [a, b] = await startSites(scope);
    const mirror = new Mirror(scope, a, b);
    await setBucket(a, "docs", "");
    await fill(a, "docs/", 150, "older");
    const rollBack = await snapshot(a);
    await fill(a, "docs/", 200, "newer");
    const newer = await a.list("docs");
    const follower = await mirror.follow();
    await follower.until("all is copied", async () => (await follower.metric("copied_total", "docs")) === 200);

    await rollBack();
    await follower.until("it notices", async () => (await follower.metric("diverged")) === 1 || (await follower.metric("deleted_total", "docs")) > 0);
    assert.equal(await follower.metric("deleted_total", "docs"), 0);
    const lag = await follower.metric("lag_seconds", "docs");
    await follower.until("the lag grows", async () => (await follower.metric("lag_seconds", "docs")) > lag + 1);
    assert.match(follower.stderr, /went back in time/);
    const refusal = await mirror.exits(4, "--max-deletes=1000", "--allow-empty-source");
    assert.match(refusal, /went back in time/);
    assert.equal(new Set(refusal.match(/docs\/\d+/g)).size, 200);
    assert.deepEqual(await b.list("docs"), newer);

    await mirror.pass(0, "--overwrite");
    await a.put("docs/resumed", "x");
    await follower.until("it resumes", async () => (await keysOf(b, "docs")).includes("resumed"));
    await follower.until("the alert ends", async () => (await follower.metric("diverged")) === 0);
    assert.deepEqual(await b.list("docs"), await a.list("docs"));
  });

  test("a MinIO that returns on a new volume, with the bucket and one object, deletes nothing", async (t) => {
    const scope = Scope.of(t);
    const store = await Store.startMinio(t);
    const connect = () => s3Side(scope, store.url, "owner", secretOf("owner"));
    const minio = connect();
    const site = await createSite(scope, "holdfast");
    await site.start();
    const mirror = new Mirror(scope, minio, site);
    const Bucket = "vault";
    const held = { Bucket, Body: "x", ChecksumAlgorithm: "CRC32", ObjectLockLegalHoldStatus: "ON" };
    await minio.s3.createBucket({ Bucket, ObjectLockEnabledForBucket: true });
    await forEachNumber(60, (number) => minio.s3.putObject({ ...held, Key: `held/${number}` }));
    await mirror.pass();
    const copies = await versions(site, Bucket);

    await store.restart("new-volume");
    const { s3 } = connect();
    await s3.createBucket({ Bucket, ObjectLockEnabledForBucket: true });
    await s3.putObject({ Bucket, Key: "new", Body: "x" });
    for (const flags of [[], ["--max-deletes=1000", "--allow-empty-source"]]) assert.equal((await mirror.pass(1, ...flags)).held_deletes, 60);
    assert.deepEqual((await versions(site, Bucket)).filter(({ key }) => key !== "new"), copies);
  });

  test("between two healthy sites", { concurrency: 1 }, async (t) => {
    const scope = Scope.of(t);
    const [a, b] = await startSites(scope);
    const mirrorOf = (bucket) => new Mirror(scope, a, b, `--bucket=${bucket}`);
    await deploy(a, release(1));
    for (const key of await keysOf(a, "www")) await a.put(`plain/${key}`, "x");
    for (const bucket of ["budget", "queue"]) await fill(a, `${bucket}/`, 5);
    await new Mirror(scope, a, b).pass();

    for (const bucket of ["www", "plain"]) {
      await t.test(`the removal of ${bucket}/releases/ is held`, async () => {
        const copies = await b.list(bucket);
        await a.cli.run("rm", "-r", `${bucket}/releases/`);
        assert.equal((await mirrorOf(bucket).pass(1, "--max-deletes=0")).deleted, 0);
        assert.deepEqual(await b.list(bucket), copies);
      });
    }

    await t.test("the budget of deletes outlasts the mirror, and another limit begins a new one", async () => {
      const mirror = mirrorOf("budget");
      for (const key of [0, 1]) await a.cli.run("rm", `budget/${key}`);
      assert.equal((await mirror.pass(0, "--max-deletes=3")).deleted, 2);
      for (const key of [2, 3]) await a.cli.run("rm", `budget/${key}`);
      assert.equal((await mirror.pass(1, "--max-deletes=3")).held_deletes, 2);
      assert.match(await mirror.exits(0, "--max-deletes=2", "--dry-run"), /would delete budget\/2/);
      assert.match(await mirror.exits(0, "--max-deletes=3", "--dry-run"), /would hold .*budget\/2/);
      assert.equal((await mirror.pass(0, "--max-deletes=2")).deleted, 2);
    });

    await t.test("a queue may empty", async () => {
      for (const key of await keysOf(a, "queue")) await a.cli.run("rm", `queue/${key}`);
      await mirrorOf("queue").pass();
      assert.deepEqual(await b.list("queue"), []);
    });

    for (const [side, site] of Object.entries({ source: a, target: b })) {
      await t.test(`a follower waits for a ${side} that is down at its start`, async (t) => {
        t.after(() => site.program.status === undefined || site.start());
        await a.put(`queue/${side}`, "x");
        await site.stop();
        const follower = await mirrorOf("queue").follow();
        await follower.until("it reports the failure", () => /error/.test(follower.stderr));
        assert((await follower.metric("lag_seconds", "")) > 0);
        await site.start();
        await follower.until("it copies", async () => (await keysOf(b, "queue")).includes(side));
        await follower.stop();
      });
    }

    await t.test("a follower that starts without its source counts the lag from the last pass", async (t) => {
      t.after(() => a.program.status === undefined || a.start());
      await mirrorOf("queue").pass();
      const passedMs = performance.now();
      await a.stop();
      // Longer than a start takes, so that a lag from the start cannot pass for it.
      await sleep(3000);
      const downtimeS = (performance.now() - passedMs) / 1000;
      const follower = await mirrorOf("queue").follow();
      await follower.until("it reports the failure", () => /error/.test(follower.stderr));
      assert((await follower.metric("lag_seconds", "")) >= downtimeS);
      await follower.stop();
    });
  });
});
