// Machines with two disks each, whose etcd loses the data of one member and then of all.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Cluster, url } from "./cluster.mjs";
import { enterLab } from "./lab.mjs";

enterLab();

test("a corrupt member joins anew, and a lost etcd is founded again", async (t) => {
  const cluster = await new Cluster(t).start("--data-dirs=one,two --allow-shared-device");
  await cluster.untilHealthy(6);
  await cluster.kill("c");
  await cluster.untilEtcd("++-");
  assert.equal((await cluster.status()).partitions.unavailable, 0);
  await cluster.run("head -c 100000 /dev/urandom > c/c.example/state/etcd/member/snap/db");
  cluster.serve("c");
  await cluster.untilEtcd("+++");
  assert.match(cluster.machines.c.stderr, /etcd keeps failing/);

  for (const name of "abc") await cluster.kill(name);
  await cluster.run("rm -r ?/*/state/etcd");
  for (const name of "abc") cluster.serve(name);
  await cluster.untilEtcd("+++");
  await cluster.untilHealthy(6);
  await cluster.load.verify(url("c"));
});
