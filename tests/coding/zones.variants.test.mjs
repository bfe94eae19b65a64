// A coded cluster's shards share zones, but never more of them than the code can lose.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { assertFails, Server, startAll } from "../harness/server.mjs";
import { codingFlags, untilHealthy, Written } from "./cluster.mjs";

const ZONES = ["a", "a", "a", "b", "b", "c", "c", "d", "d"];
const EXIT_INVALID = 2;

test("4+2 goes from four zones to three, but puts no third shard into one", async (t) => {
  const scope = Scope.of(t);
  const flags = ["--registry-dir=registry", "--stop-grace-s=0", "--wave=1024", `--bootstrap-nodes=${ZONES.length}`, ...codingFlags("4+2")];
  const servers = [];
  for (const [number, zone] of ZONES.entries()) {
    const server = await Server.create(scope, `node-${number}`, { flags });
    server.zone = zone;
    servers.push(server);
  }
  await startAll(servers);
  const [first] = servers;
  const written = new Written();
  await written.add(first, "before");

  await first.cli.run("cluster", "drain", "d:");
  await untilHealthy(servers.slice(0, 7), "--rebalanced");
  await written.assertReadable(first, "after the drain");

  const { nodes, layout_version: version } = await first.cli.status();
  const disk = nodes.find(({ zone }) => zone === "c").node_id;
  assertFails(await first.cli.attempt("cluster", "drain", disk, "--share-zones"), /would destroy data/, EXIT_INVALID);
  assert.equal((await first.cli.status()).layout_version, version);
});
