// Disks that are really full: by the node's own objects, by another program, or behind a snapshot.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { linkSync, mkdirSync, readdirSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";

import { createSecrets } from "../browser/harness/cluster.mjs";
import { Issuer } from "../browser/harness/issuer.mjs";
import { Scope } from "../browser/harness/scope.mjs";
import { assertFails, forEachNumber, MIB, Server, USER_RULES } from "../browser/harness/server.mjs";
import { until } from "../browser/harness/wait.mjs";
import { enterMountNamespace, mountDisk, takeLastByte, takeLastInode } from "./small-disk.mjs";

enterMountNamespace();

const RESERVE_BYTES = 32 * MIB;
const BODY_BYTES = 100_000;

async function startOnSmallDisk(t, { isSecured = true } = {}) {
  const scope = Scope.of(t);
  const flags = [`--reserve=${RESERVE_BYTES}`, "--checkpoint-log=2Mi"];
  const server = await Server.create(scope, "node", { secrets: isSecured ? await createSecrets(scope) : undefined, flags });
  const disk = join(scope.folder, "disk");
  mountDisk(scope, disk, "size=128m,nr_inodes=1000");
  server.folder = join(disk, "node");
  await server.start();
  const freeBytes = () => statfsSync(disk).bavail * statfsSync(disk).bsize;
  return { server, disk, freeBytes };
}

const tryPut = (server, number) => server.object("PUT", `b/${number}`, { body: randomBytes(BODY_BYTES) });
const fill = (server, count) => forEachNumber(count, (number) => server.put(`b/${number}`, randomBytes(BODY_BYTES)));

async function remove(server, number) {
  const { status, text } = await server.object("DELETE", `b/${number}`);
  assert.equal(status, 204, text);
}

function assertDiskFull({ status, text }) {
  assert.deepEqual([status, JSON.parse(text).code], [507, "disk-full"], text);
}

describe("full disks", { concurrency: true }, () => {
  test("a leaked key is revoked while the disk is at its reserve", async (t) => {
    const { server } = await startOnSmallDisk(t);
    const { token } = await server.json("key", "create", "leaked");
    await new Issuer().register(server.cli);
    let answer;
    for (let number = 0; number < 2000 && answer?.status !== 507; number++) answer = await tryPut(server, number);
    assertDiskFull(answer);

    assert.equal((await server.object("GET", "b/0", { token })).status, 200);
    await server.cli.run("key", "revoke", "leaked");
    assert.equal((await server.object("GET", "b/0", { token })).status, 401);
    await server.cli.run("issuer", "delete", "default");
    await server.cli.run("bucket", "set", "b", await server.cli.file(USER_RULES));
  });

  for (const [what, take] of Object.entries({ byte: takeLastByte, inode: takeLastInode })) {
    test(`deletes free space after another program took the last ${what}`, async (t) => {
      const { server, disk, freeBytes } = await startOnSmallDisk(t);
      const objects = 600;
      await server.json("key", "create", "leaked");
      await fill(server, objects);
      take(join(disk, "other"));
      const before = freeBytes();

      await until("the status shows a full disk", async () => (await server.cli.status()).nodes[0].full);
      assertDiskFull(await tryPut(server, objects));
      await server.cli.run("key", "revoke", "leaked");
      for (let number = 1; number < objects; number++) await remove(server, number);
      await until("the deleted objects' space is free", () => freeBytes() > before + 0.8 * objects * BODY_BYTES);
      assert.equal((await server.object("GET", "b/0")).bytes.length, BODY_BYTES);
      if (what === "byte") await until("puts work again", async () => (await tryPut(server, 1)).status === 200);
    });
  }

  test("compaction pauses while a snapshot holds the segments", async (t) => {
    const { server, disk, freeBytes } = await startOnSmallDisk(t);
    const objects = 800;
    await fill(server, objects);
    const [log, snapshot] = [join(server.folder, "wal"), join(disk, "snapshot")];
    mkdirSync(snapshot);
    for (const name of readdirSync(log)) linkSync(join(log, name), join(snapshot, name));
    const before = freeBytes();
    assert.ok(before < 2 * RESERVE_BYTES);

    for (let number = 0; number < objects; number += 2) await remove(server, number);
    await server.untilLogged(({ message }) => /compaction is paused.*snapshots/.test(message));
    assert.equal(await server.metric("store_compaction_paused"), 1);
    assert.ok(freeBytes() > RESERVE_BYTES, `${freeBytes()} bytes are free`);

    rmSync(snapshot, { recursive: true });
    await until("compaction has freed space", () => freeBytes() > before + 8 * MIB);
    assert.equal(await server.metric("store_compaction_paused"), 0);
  });

  test("a multipart completion that fills the disk frees its copy, and can be repeated", async (t) => {
    const { server, disk, freeBytes } = await startOnSmallDisk(t, { isSecured: false });
    await server.request("PUT", "/films");
    const path = `/films/key?uploadId=${(await server.request("POST", "/films/key?uploads")).text.match(/<UploadId>(\w+)/)[1]}`;
    const content = randomBytes(32 * MIB);
    const etag = (await server.request("PUT", `${path}&partNumber=1`, { body: content })).headers.get("etag");
    const body = `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>${etag}</ETag></Part></CompleteMultipartUpload>`;
    writeFileSync(join(disk, "other"), Buffer.alloc(freeBytes() - RESERVE_BYTES - 8 * MIB));

    assert.match((await server.request("POST", path, { body })).text, /InsufficientCapacity/);
    await until("a put has room again", async () => (await tryPut(server, 0)).status === 200);

    rmSync(join(disk, "other"));
    assert.match((await server.request("POST", path, { body })).text, /CompleteMultipartUploadResult/);
    assert((await server.object("GET", "films/key")).bytes.equals(content));
  });

  test("a full target disk leaves earlier generations intact", async (t) => {
    const scope = Scope.of(t);
    const server = await Server.start(scope, "node");
    mountDisk(scope, join(scope.folder, "disk"), "size=4m");
    await server.put("b/first", "first");
    const { generation } = await server.json("backup", "disk");
    await server.put("b/large", randomBytes(6 * MIB));
    assertFails(await server.cli.attempt("backup", "disk"), /disk is full/);
    assert.deepEqual((await server.json("backup", "disk", "--verify")).intact, [generation]);

    await server.cli.run("rm", "b/large");
    await server.cli.run("backup", "disk", "--prune");
    assert.equal((await server.json("backup", "disk")).objects, 1);
  });

  test("purging empties a full disk", async (t) => {
    const scope = Scope.of(t);
    const server = await Server.create(scope, "node", { flags: [`--reserve=${32 * MIB}`, "--checkpoint-log=2Mi"] });
    const disk = join(scope.folder, "disk");
    mountDisk(scope, disk, "size=96m");
    server.folder = join(disk, "node");
    await server.start();
    await server.cli.run("bucket", "set", "b", await server.cli.file('trash = "30d"'));
    let answer;
    for (let number = 0; number < 2000 && answer?.status !== 507; number++) {
      answer = await server.object("PUT", `b/${number % 10}`, { body: randomBytes(200_000) });
    }
    assert.equal(answer.status, 507, answer.text);

    await server.cli.run("rm", "b/0");
    await server.cli.run("trash", "undelete", "b/0");
    await server.cli.run("versions", "purge", "b/1", (await server.json("versions", "list", "b/1"))[0].version_id);
    await server.cli.run("versions", "purge", "-r", "b", "--old");
    await until("the space returns", () => statfsSync(disk).bavail * statfsSync(disk).bsize > 64 * MIB);
    await until("puts work again", async () => (await server.object("PUT", "b/0", { body: "new" })).status === 200);
    assert.equal((await server.list("b")).length, 10);
  });
});
