// A node on a small disk, and ways to fill and empty it.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { statfsSync } from "node:fs";
import { join } from "node:path";

import { createSecrets } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber, MIB, Server } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { mountDisk } from "./small-disk.mjs";

export const RESERVE_BYTES = 32 * MIB;
const BODY_BYTES = 100_000;

export async function startOnSmallDisk(t, { isSecured = true } = {}) {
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

export const tryPut = (server, number) => server.object("PUT", `b/${number}`, { body: randomBytes(BODY_BYTES) });
export const fill = (server, count) => forEachNumber(count, (number) => server.put(`b/${number}`, randomBytes(BODY_BYTES)));

export async function remove(server, number) {
  const { status, text } = await server.object("DELETE", `b/${number}`);
  assert.equal(status, 204, text);
}

export function assertDiskFull({ status, text }) {
  assert.deepEqual([status, JSON.parse(text).code], [507, "disk-full"], text);
}

/** `take` fills the rest of the disk, as another program would. Resolves to the node. */
export async function assertDeletesFreeSpace(t, take) {
  const { server, disk, freeBytes } = await startOnSmallDisk(t);
  const objects = 600;
  await server.json("key", "create", "leaked");
  await new Issuer().register(server.cli);
  const grants = await Promise.all([1, 2, 3].map((user) => server.json("grant", "create", "b/shared/", `--user=${user}`)));
  await fill(server, objects);
  take(join(disk, "other"));
  const before = freeBytes();

  await until("the status shows a full disk", async () => (await server.cli.status()).nodes[0].full);
  assertDiskFull(await tryPut(server, objects));
  await server.cli.run("key", "revoke", "leaked");
  for (const { id } of grants) await server.cli.run("grant", "revoke", "b", id);
  for (let number = 1; number < objects; number++) await remove(server, number);
  await until("the deleted objects' space is free", () => freeBytes() > before + 0.8 * objects * BODY_BYTES);
  assert.equal((await server.object("GET", "b/0")).bytes.length, BODY_BYTES);
  return server;
}
