// No write of a mirror lands in an S3 target after its promotion, over the app's own.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { MIB } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { Store, secretOf } from "../s3/minio/stores.mjs";
import { startProxy } from "./s3-store.mjs";
import { createSite, fill, Mirror, s3Side, UNCHANGED } from "./sites.mjs";

const isState = (key) => key.startsWith(".holdfast-mirror");
const changesObject = (method, key, query) =>
  !isState(key) && (query.includes("uploadId") ? method === "POST" : method === "PUT" || method === "DELETE");

test("with MinIO as the target", { concurrency: true }, async (t) => {
  const scope = Scope.of(t);
  const minio = s3Side(scope, (await Store.startMinio(t)).url, "owner", secretOf("owner"));
  const site = await createSite(scope, "source");
  await site.start();
  const read = (Bucket, Key) => minio.s3.getObject({ Bucket, Key }).then(async ({ Body }) => (await Body.transformToString()).slice(0, 20), ({ name }) => name);
  const changes = {
    1: (name) => site.put(name, "stale"),
    2: (name) => site.object("DELETE", name),
    new: (name) => site.put(name, "stale"),
    large: (name) => site.put(name, Buffer.alloc(9 * MIB, "stale")),
  };
  const running = [];
  /** Runs a case beside the others, on a bucket that one pass has copied. */
  const inBucket = (bucket, name, run) =>
    running.push(
      t.test(name, async () => {
        const direct = new Mirror(scope, site, minio, `--bucket=${bucket}`);
        await fill(site, `${bucket}/`, 4);
        await direct.pass();
        const through = async (choose) => new Mirror(scope, site, await startProxy(scope, minio, choose), `--bucket=${bucket}`);
        await run({ bucket, direct, through });
      }),
    );

  for (const isCutOff of [false, true]) {
    inBucket(`slow-${isCutOff}`, `slow writes end before the promotion does${isCutOff ? ", although their mirror cannot see it" : ""}`, async ({ bucket, direct, through }) => {
      const keys = Object.keys(changes);
      const sockets = [];
      const mirror = await through(async (method, key, query, { socket }) => {
        if (changesObject(method, key, query)) sockets.push(socket);
        else if (!isCutOff || sockets.length < keys.length) return undefined;
        await new Promise((resolve) => socket.once("close", resolve));
        return "drop";
      });
      const follower = await mirror.follow();
      await follower.until("it has caught up", async () => (await follower.metric("lag_seconds", bucket)) === 0);
      for (const key of keys) await changes[key](`${bucket}/${key}`);
      await follower.until("all writes are under way", () => sockets.length >= keys.length);

      await direct.exits(0, "--promote");
      assert.equal(sockets.filter((socket) => !socket.destroyed).length, 0);
      if (!isCutOff) assert.equal(await follower.ended(), 4, follower.stderr);
    });
  }

  inBucket("frozen", "the writes of a mirror that was frozen during the promotion are refused", async ({ bucket, direct, through }) => {
    const keys = Object.keys(changes);
    const waiting = [];
    const mirror = await through((method, key, query, { socket }) => changesObject(method, key, query) && new Promise((release) => waiting.push({ socket, release })));
    const follower = await mirror.follow();
    await follower.until("it has caught up", async () => (await follower.metric("lag_seconds", bucket)) === 0);
    for (const key of keys) await changes[key](`${bucket}/${key}`);
    await follower.until("all writes are under way", () => waiting.length === keys.length);
    follower.kill("SIGSTOP");
    await direct.exits(0, "--promote", "--held-deletes=drop");
    for (const Key of keys) await minio.s3.putObject({ Bucket: bucket, Key, Body: "own" });

    for (const { socket, release } of waiting) {
      const before = socket.bytesWritten;
      release();
      await until("the store has answered", () => socket.bytesWritten > before || socket.destroyed);
    }
    follower.kill("SIGCONT");
    assert.equal(await follower.ended(), 4, follower.stderr);
    for (const key of keys) assert.equal(await read(bucket, key), "own");
  });

  inBucket("plain", "a store that refuses conditions gets every change", async ({ bucket, direct, through }) => {
    const mirror = await through((_method, _key, _query, { headers }) => (headers["if-match"] ?? headers["if-none-match"]) && "unsupported");
    for (const [key, change] of Object.entries(changes)) await change(`${bucket}/${key}`);
    const { copied, deleted, failures } = await mirror.pass();
    assert.deepEqual({ copied, deleted, failures }, { copied: 3, deleted: 1, failures: 0 });
    assert.deepEqual(await direct.pass(), UNCHANGED);
  });

  inBucket("repeated", "an interrupted promotion stops mirrors, and can be repeated", async ({ bucket, direct }) => {
    const marker = await read(bucket, ".holdfast-mirror");
    await changes[2](`${bucket}/2`);
    await direct.pass(1, "--max-deletes=0");
    const promotion = direct.spawn("--promote", "--held-deletes=drop");
    await until("it has begun", async () => (await read(bucket, ".holdfast-mirror")) !== marker);
    promotion.kill("SIGKILL");
    assert.match(await direct.exits(4, "--overwrite"), /repeat --promote/);
    assert.match(await direct.exits(0, "--promote", "--held-deletes=apply"), /has every change/);
    const { Contents } = await minio.s3.listObjectsV2({ Bucket: bucket });
    assert.deepEqual(Contents.map(({ Key }) => Key), ["0", "1", "3"]);
  });

  inBucket("versioned", "the marks do not pile up as versions", async ({ bucket, direct }) => {
    await minio.s3.putBucketVersioning({ Bucket: bucket, VersioningConfiguration: { Status: "Enabled" } });
    const follower = await direct.follow();
    for (const body of "abcdefgh") {
      await site.put(`${bucket}/1`, body);
      await follower.until("it has crossed", async () => (await read(bucket, "1")) === body);
    }
    await follower.stop();
    const { Versions } = await minio.s3.listObjectVersions({ Bucket: bucket, Prefix: ".holdfast-mirror.standing" });
    // One from before versioning, the current one, and one whose removal the stop may have cut.
    assert(Versions.length <= 3, `${Versions.length} versions`);
  });

  inBucket("raced", "a slower mirror does not lower the mark", async ({ bucket, direct, through }) => {
    const Key = ".holdfast-mirror.standing";
    const mark = async () => JSON.parse(await (await minio.s3.getObject({ Bucket: bucket, Key })).Body.transformToString()).mark;
    let raised;
    const later = [];
    const mirror = await through(async (method, key) => {
      if (raised !== undefined) later.push(await mark());
      if (method !== "PUT" || key !== Key || raised !== undefined) return;
      await changes[1](`${bucket}/1`);
      await direct.pass();
      raised = await mark();
    });
    await mirror.pass();
    assert.equal(Math.min(...later), raised);
  });

  inBucket("unconditional", "nor does it leave a lower mark in a store without conditions", async ({ bucket, direct, through }) => {
    const Key = ".holdfast-mirror.standing";
    const mark = async () => JSON.parse(await (await minio.s3.getObject({ Bucket: bucket, Key })).Body.transformToString()).mark;
    let raised;
    let writes = 0;
    const mirror = await through(async (method, key, _query, { headers }) => {
      if (headers["if-match"] ?? headers["if-none-match"]) return "unsupported";
      if (method !== "PUT" || key !== Key || ++writes > 3) return undefined;
      await direct.pass();
      raised = await mark();
    });
    await mirror.pass();
    assert((await mark()) >= raised);
  });

  inBucket("emptied", "a new run does not refill a promoted bucket that the app has emptied", async ({ bucket, direct }) => {
    await direct.exits(0, "--promote");
    for (const Key of "0123") await minio.s3.deleteObject({ Bucket: bucket, Key });
    const refusal = await direct.exits(4);
    assert.match(refusal, /was promoted or wiped.*--overwrite/);
    assert.equal(refusal.match(/a deleted file returns/g).length, 4);
    assert.equal((await minio.s3.listObjectsV2({ Bucket: bucket })).KeyCount, 0);
    await minio.s3.deleteBucket({ Bucket: bucket });
    await direct.exits(4);
    assert.equal((await direct.pass(0, "--overwrite")).copied, 4);
  });

  inBucket("stray", "--overwrite names another writer's object that it replaces", async ({ bucket, direct }) => {
    await minio.s3.putObject({ Bucket: bucket, Key: "1", Body: "own" });
    assert.match(await direct.exits(0, "--overwrite"), /overwrote stray\/1 .*never crossed/);
  });

  inBucket("unanswered", "changes whose answers were lost are counted", async ({ bucket, through }) => {
    const pending = new Set(Object.keys(changes));
    const mirror = await through((method, key, query) => changesObject(method, key, query) && pending.delete(key) && "reset");
    for (const [key, change] of Object.entries(changes)) await change(`${bucket}/${key}`);
    const { copied, deleted, failures } = await mirror.pass();
    assert.deepEqual({ copied, deleted, failures, pending: pending.size }, { copied: 3, deleted: 1, failures: 0, pending: 0 });
  });

  inBucket("taken", "an upload does not land after another source has taken the bucket over", async ({ bucket, through }) => {
    await changes.large(`${bucket}/large`);
    await fill(site, "successor/", 4);
    let takeover;
    const mirror = await through(async (_method, _key, query) => {
      if (!query.includes("partNumber")) return;
      takeover ??= new Mirror(scope, site, minio, `--bucket=successor=${bucket}`).pass(0, "--overwrite");
      await takeover;
    });
    await mirror.exits(4);
    await takeover;
    assert.equal(await read(bucket, "large"), "NoSuchKey");
  });

  await Promise.all(running);
});
