// Further ways to fill a disk: inodes, a snapshot, a multipart completion and old versions.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { linkSync, mkdirSync, readdirSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { MIB, Server } from "../harness/server.mjs";
import { untilInBins } from "../harness/upload-files.mjs";
import { until } from "../harness/wait.mjs";
import { assertDeletesFreeSpace, fill, remove, RESERVE_BYTES, startOnSmallDisk, tryPut } from "./full-node.mjs";
import { enterMountNamespace, mountDisk, mountOnItself, takeLastInode } from "./small-disk.mjs";

enterMountNamespace();

/** Uploads one part, and leaves a quarter of its size free. */
async function uploadOnSmallDisk(t) {
  const { server, disk, freeBytes } = await startOnSmallDisk(t, { isSecured: false });
  await server.request("PUT", "/films");
  const path = `/films/key?uploadId=${(await server.request("POST", "/films/key?uploads")).text.match(/<UploadId>(\w+)/)[1]}`;
  const content = randomBytes(32 * MIB);
  const etag = (await server.request("PUT", `${path}&partNumber=1`, { body: content })).headers.get("etag");
  const body = `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>${etag}</ETag></Part></CompleteMultipartUpload>`;
  writeFileSync(join(disk, "other"), Buffer.alloc(freeBytes() - RESERVE_BYTES - 8 * MIB));
  const complete = async () => (await server.request("POST", path, { body })).text;
  const assertCompletes = async () => {
    assert.match(await complete(), /CompleteMultipartUploadResult/);
    assert((await server.object("GET", "films/key")).bytes.equals(content));
  };
  return { server, disk, complete, assertCompletes };
}

describe("full disks", { concurrency: true }, () => {
  test("deletes free space after another program took the last inode", (t) => assertDeletesFreeSpace(t, takeLastInode));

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

  test("a multipart completion needs no space for a copy", async (t) => {
    await (await uploadOnSmallDisk(t)).assertCompletes();
  });

  test("without hard links, a completion that fills the disk frees its copy, and can be repeated", async (t) => {
    const { server, disk, complete, assertCompletes } = await uploadOnSmallDisk(t);
    await untilInBins(server.folder);
    mountOnItself(server.scope, join(server.folder, "incoming"));
    assert.match(await complete(), /InsufficientCapacity/);
    await server.untilLogged(({ message }) => /cannot hard-link a part/.test(message));
    await until("a put has room again", async () => (await tryPut(server, 0)).status === 200);
    rmSync(join(disk, "other"));
    await assertCompletes();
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
