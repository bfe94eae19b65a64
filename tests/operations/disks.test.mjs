// Disks that are really full: by the node's own objects, by another program, or by a backup.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { describe, test } from "node:test";

import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, MIB, Server, USER_RULES } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { assertDeletesFreeSpace, assertDiskFull, startOnSmallDisk, tryPut } from "./full-node.mjs";
import { enterMountNamespace, mountDisk, takeLastByte } from "./small-disk.mjs";

enterMountNamespace();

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

  test("deletes free space after another program took the last byte", async (t) => {
    const server = await assertDeletesFreeSpace(t, takeLastByte);
    await until("puts work again", async () => (await tryPut(server, 1)).status === 200);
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
});
