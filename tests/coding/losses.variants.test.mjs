// Acknowledged writes survive the loss of as many disks as their code has parity shards.

import assert from "node:assert/strict";
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { Server, startServers } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { Mirror } from "../mirror/sites.mjs";
import { destroy, startCoded, untilFiles, untilHealthy, Written } from "./cluster.mjs";

const killAll = (servers) => Promise.all(servers.map((server) => server.stop("SIGKILL")));

test("4+2 survives the loss of each pair of its six disks", async (t) => {
  const scope = Scope.of(t);
  const servers = await startCoded(scope, "4+2");
  const written = new Written();
  await written.add(servers[0], "all", 20);
  await untilFiles(servers, { shards: 6 * written.bodies.size });
  await servers[5].stop("SIGKILL");
  await written.add(servers[0], "without-one", 10);
  await killAll(servers.slice(0, 5));
  const folders = [...servers.map(({ folder }) => folder), join(scope.folder, "registry")];
  for (const folder of folders) cpSync(folder, `${folder}.saved`, { recursive: true });

  for (const [at, first] of servers.entries()) {
    for (const second of servers.slice(at + 1)) {
      for (const folder of folders) {
        rmSync(folder, { recursive: true, force: true });
        if (folder !== first.folder && folder !== second.folder) cpSync(`${folder}.saved`, folder, { recursive: true });
      }
      const survivors = servers.filter((server) => server !== first && server !== second);
      await Promise.all(survivors.map((server) => server.start()));
      await until("the survivors serve", async () => (await survivors[0].request("GET", "/o/b")).status === 200);
      await written.assertReadable(survivors[0], `without ${first.name} and ${second.name}`);
      await killAll(survivors);
    }
  }
});

for (const code of ["4+2", "3+2", "2+1"]) {
  test(`replaced disks of ${code} get their shards, on which the next loss relies`, async (t) => {
    const servers = await startCoded(Scope.of(t), code);
    const parity = Number(code.at(-1));
    const written = new Written();
    await written.add(servers[0], "before", 10);
    for (const lost of [servers.slice(-parity), servers.slice(1, 1 + parity)]) {
      await Promise.all(lost.map(destroy));
      await written.assertReadable(servers[0], `without ${lost.map(({ name }) => name)}`);
      await written.add(servers[0], `without-${lost[0].name}`);
      await Promise.all(lost.map((server) => server.start()));
      await untilHealthy(servers);
      await untilFiles(servers, { shards: servers.length * written.bodies.size });
    }
    await written.assertReadable(servers.at(-1), "in the end");
  });
}

test("the scrub restores a removed shard", async (t) => {
  const servers = await startCoded(Scope.of(t), "3+2");
  const written = new Written();
  await written.add(servers[0], "object");
  await servers[1].stop();
  for (const directory of ["incoming", "bodies"]) rmSync(join(servers[1].folder, directory), { recursive: true, force: true });
  await servers[1].start();
  await servers[0].cli.run("cluster", "scrub");
  await untilFiles(servers, { shards: 5 * written.bodies.size });
  await untilHealthy(servers);
  await Promise.all(servers.slice(3).map(destroy));
  await written.assertReadable(servers[0], "from the restored shards");
});

test("a mirror copies again what a standby has lost with too many shards, before any node names it", async (t) => {
  const scope = Scope.of(t);
  const source = await Server.start(scope, "source");
  const servers = await startCoded(scope, "3+2");
  const side = ({ url }) => ({ config: { url } });
  const mirror = new Mirror(scope, side(source), side(servers[0]));
  const written = new Written();
  await written.add(source, "object");
  await mirror.pass();
  await untilFiles(servers, { shards: 5 * written.bodies.size });

  const lost = servers.slice(2);
  const { nodes } = await servers[0].cli.status();
  const ids = lost.map(({ url }) => nodes.find((node) => node.client_url === url).node_id);
  await Promise.all(lost.map(destroy));
  await until("the nodes are declared lost", async () => (await servers[0].cli.attempt("cluster", "lost", ...ids, "--accept-loss")).status === 0);
  assert.match(await mirror.exits(0, "--promote", "--dry-run"), /has lost shards/);
  assert.equal((await mirror.pass()).copied, written.bodies.size);
  await written.assertReadable(servers[0], "after the pass");
});

test("`cluster lost` does not count on a node that has lost its index", async (t) => {
  const [damaged, observer, gone] = await startServers(Scope.of(t), 3);
  const { node_id } = (await observer.cli.status()).nodes.find((node) => node.client_url === gone.url);
  await damaged.put("b/key", "x");
  await gone.stop();
  await damaged.stop();
  writeFileSync(join(damaged.folder, "heads.redb"), Buffer.alloc(4096, 1), { flag: "r+" });
  damaged.spawn(binary);
  await until("it warns", async () => /only record of recent writes/.test((await observer.cli.attempt("cluster", "lost", node_id)).stdout));
  assert.doesNotMatch(await observer.cli.run("cluster", "lost", node_id), /record of every write/);
  assert.equal((await observer.json("cluster", "lost", node_id)).refilling_nodes.length, 1);
  assert.equal((await observer.cli.status()).partitions.unavailable, 1024);
});
