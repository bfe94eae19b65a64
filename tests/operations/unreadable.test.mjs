// A disk is replaced while some objects are corrupt on both other replicas.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, forEachNumber, MIB, startAll, startServers, stopAll } from "../harness/server.mjs";
import { untilInBins } from "../harness/upload-files.mjs";
import { until } from "../harness/wait.mjs";

// A page has 4,096 keys, so about ten keys of the corrupt objects' partitions are on the second.
const GOOD_OBJECTS = 5000;
const BAD_KEYS = Array.from({ length: 12 }, (_, number) => `bad ${String(number).padStart(2, "0")}`);

function corrupt(paths) {
  for (const path of paths) {
    const bytes = readFileSync(path);
    bytes[100] ^= 1;
    writeFileSync(path, bytes);
  }
}

function corruptSmall(folder, body) {
  for (const name of readdirSync(join(folder, "wal"))) {
    const bytes = readFileSync(join(folder, "wal", name));
    const at = bytes.indexOf(body);
    if (at >= 0) writeFileSync(join(folder, "wal", name), bytes.fill(0, at + 100, at + 200));
  }
}

test("corrupt objects are named, a new disk gets all others, and cluster lost ends their moves", async (t) => {
  const scope = Scope.of(t);
  const servers = await startServers(scope, 3, { secrets: await createSecrets(scope) });
  const [first, second, replaced] = servers;
  const monitor = await first.cliOf((await first.json("key", "create", "watcher", "--role=monitor")).token);
  await first.cli.run("bucket", "create", "b");
  const small = randomBytes(3000);
  for (const key of BAD_KEYS) await first.put(`b/${key}`, key === BAD_KEYS[1] ? small : randomBytes(MIB + 1));
  await forEachNumber(GOOD_OBJECTS, (number) => first.put(`b/good/${number}`, "x"), 64);
  await first.cli.run("cluster", "wait", "--timeout=3m");
  const largeFiles = [...(await untilInBins(first.folder)), ...(await untilInBins(second.folder))];

  await stopAll(servers);
  corrupt(largeFiles);
  for (const { folder } of [first, second]) corruptSmall(folder, small);
  await startAll(servers);
  await replaced.stop();
  rmSync(replaced.folder, { recursive: true });
  await replaced.start();

  const status = () => first.json("cluster", "status");
  const recordsOn = ({ nodes }, { url }) => nodes.find((node) => node.reachable && node.client_url === url)?.report?.records;
  await until("the new disk lacks only the corrupt objects", async () => {
    const now = await status();
    return recordsOn(now, first) - recordsOn(now, replaced) === BAD_KEYS.length;
  });
  await until("only their partitions still move", async () => (await status()).partitions.moving <= BAD_KEYS.length);
  const named = /of the objects "b\/bad 00", .*"b\/bad 09" and 2 more/;
  await until("the status names them", async () => named.test(await first.cli.run("cluster", "status")));
  let stuck;
  await until("the status says that moves are stuck", async () => {
    stuck = await status();
    return stuck.findings.some(({ code }) => code === "move-stuck");
  });
  assert.ok(stuck.partitions.moving > 0, "a move has ended without its object");
  assert.equal(stuck.moves_left_ms, 0);
  const monitored = await monitor.run("cluster", "status", "--json");
  assert.match(monitored, /unrepaired corruption/);
  assert.doesNotMatch(monitored, /bad 0/);

  const gone = stuck.nodes.find((node) => !node.reachable).node_id;
  await until("the old node's registration has ended", async () => (await status()).nodes.every((node) => node.reachable || !node.registered));
  const preview = await first.cli.run("cluster", "lost", gone);
  assert.match(preview, /stay unreadable.*"b\/bad 00"/);
  assert.equal((await first.json("cluster", "lost", gone)).corrupt_objects_truncated, true);
  await first.cli.run("cluster", "lost", gone, "--accept-loss");
  await until("every move has ended", async () => (await status()).partitions.moving === 0);
  assert.match(await first.cli.run("cluster", "status"), named);

  const secondId = (await status()).nodes.find((node) => node.client_url === second.url).node_id;
  await first.cli.run("cluster", "ok-to-stop", secondId, "--timeout=1m");
  await second.stop();
  const listed = await replaced.cli.run("ls", "b/bad");
  assert.equal(listed.match(/bad \d\d/g).length, BAD_KEYS.length);
  await second.start();
  for (const key of [BAD_KEYS[0], BAD_KEYS[1]]) assertFails(await replaced.cli.attempt("get", `b/${key}`, "-"), /corrupt|does not match/);

  await first.put(`b/${BAD_KEYS[0]}`, "restored");
  for (const key of BAD_KEYS.slice(1)) await first.cli.run("rm", `b/${key}`);
  await first.cli.run("cluster", "wait", "--nodes=3", "--timeout=3m");
  const isGone = ({ code }) => code !== "corruption" && code !== "move-stuck";
  await until("no finding is left", async () => (await status()).findings.every(isGone));
  assert.equal((await replaced.object("GET", `b/${BAD_KEYS[0]}`)).text, "restored");
});

test("a bucket that would keep a corrupt object says to purge it", async (t) => {
  const servers = await startServers(Scope.of(t), 3);
  const [first] = servers;
  const body = randomBytes(3000);
  await first.cli.run("bucket", "create", "b");
  await first.cli.run("bucket", "set", "b", await first.cli.file("versioning = true"));
  await first.put("b/bad", body);
  await first.cli.run("cluster", "wait");
  await stopAll(servers);
  for (const { folder } of servers) corruptSmall(folder, body);
  await startAll(servers);

  assertFails(await first.cli.attempt("rm", "b/bad"), /corrupt on every replica.*versions purge/);
  await first.cli.run("versions", "purge", "b/bad", "--all");
  await first.put("b/bad", "restored");
});
