// rclone, configured as in docs/s3.md.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdir, rm, utimes, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { test } from "node:test";

import { read } from "../docs/markdown.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { MIB } from "./harness/objects.mjs";
import { putVersion } from "./harness/versions.mjs";

const NAMES = ["a b", "a+b", "100%", "a%2Fb", "q?x=1&y#z", "<'\">", "back\\slash", " edges ", "日本/🐈", "d/e/.../~*"];

test("rclone", async (t) => {
  const cluster = await Cluster.start(t);
  const remote = read("docs/s3.md")
    .match(/```ini\n(.*?)```/s)[1]
    .replace(/^endpoint = .*/m, `endpoint = ${cluster.urls[0]}`)
    .replace("<id>", cluster.admin.accessKeyId)
    .replace("<token>", cluster.admin.secretAccessKey);
  assert(remote.includes(cluster.urls[0]));
  await writeFile(cluster.path("rclone.conf"), remote);
  const rclone = (...args) => cluster.run("rclone", "--config=rclone.conf", "--retries=1", ...args);

  async function syncAndCheck(count, ...options) {
    // By default, multipart starts at 200 MiB.
    await rclone("sync", "tree", "holdfast:rclone", "--s3-upload-cutoff=5M", ...options);
    for (const flags of [[], ["--download"]]) {
      const { stderr } = await rclone("check", "tree", "holdfast:rclone", ...flags, ...options);
      assert.match(stderr, new RegExp(` ${count} matching files`));
      assert.doesNotMatch(stderr, /could not be checked/);
    }
  }

  await t.test("a tree with odd names and a multipart file is synced", async () => {
    for (const [name, body] of [...NAMES.map((name) => [name, name]), ["empty", ""], ["large", randomBytes(11 * MIB)]]) {
      await mkdir(dirname(cluster.path("tree", name)), { recursive: true });
      await writeFile(cluster.path("tree", name), body);
    }
    await syncAndCheck(NAMES.length + 2);
    assert.match((await cluster.sdk(1).headObject({ Bucket: "rclone", Key: "large" })).ETag, /-3"$/);
  });

  await t.test("changed, touched and deleted files are synced", async () => {
    await writeFile(cluster.path("tree/a b"), "changed");
    for (const name of ["large", ...NAMES]) await utimes(cluster.path("tree", name), 1e9, 1e9);
    await rm(cluster.path("tree/a+b"));
    await syncAndCheck(NAMES.length + 1);
  });

  await t.test("a name with a control character is synced with the documented encoding", async () => {
    await writeFile(cluster.path("tree/tab\there"), "meow");
    await syncAndCheck(NAMES.length + 2, read("docs/s3.md").match(/--s3-encoding=[\w,]+/)[0]);
  });

  await t.test("old versions are listed, read as of a time, and cleaned up", async () => {
    const [s3, Bucket] = [cluster.sdk(1), await cluster.createBucket("rclone-versions")];
    const path = `holdfast:${Bucket}`;
    await rclone("backend", "versioning", path, "Enabled");
    await putVersion(s3, { Bucket, Key: "cat.txt" }, "old");
    const [{ LastModified }] = (await s3.listObjectVersions({ Bucket })).Versions;
    await putVersion(s3, { Bucket, Key: "cat.txt" }, "new");
    const names = async () => (await rclone("lsf", "--s3-versions", path)).stdout.trim().split("\n").sort();
    const [old, current] = await names();
    assert.equal(current, "cat.txt");
    assert.equal((await rclone("cat", "--s3-versions", `${path}/${old}`)).stdout, "old");
    assert.equal((await rclone("cat", `--s3-version-at=${LastModified.toISOString()}`, path)).stdout, "old");
    await rclone("backend", "cleanup-hidden", path);
    assert.deepEqual(await names(), [current]);
  });
});
