// Clusters whose data folders are archived and restored.

import assert from "node:assert/strict";
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { forEachNumber, startAll, startServers, stopAll } from "../harness/server.mjs";
import { full } from "../harness/settings.mjs";

const OBJECTS = full ? 1000 : 100;

/** Fills a new cluster, and archives its folders while it is stopped. */
export async function startArchivedCluster(scope, count, flags) {
  const servers = await startServers(scope, count, { flags });
  await forEachNumber(OBJECTS, (number) => servers[0].put(`b/${number}`, `body ${number}`));
  await stopAll(servers);
  for (const { folder } of servers) cpSync(folder, `${folder}.archive`, { recursive: true });
  await startAll(servers);
  return servers;
}

export function unarchive(servers, { isMarked }) {
  for (const { folder } of servers) {
    rmSync(folder, { recursive: true });
    cpSync(`${folder}.archive`, folder, { recursive: true });
    if (isMarked) writeFileSync(join(folder, "accept-stale"), "");
  }
}

export async function assertHasAll(server) {
  assert.equal((await server.list("b")).length, OBJECTS);
  await forEachNumber(OBJECTS, async (number) => assert.equal((await server.object("GET", `b/${number}`)).text, `body ${number}`));
}
