// Machines with two disks each, whose etcd loses the data of one member and then of all.

import assert from "node:assert/strict";
import { test } from "node:test";

import { snippets } from "../docs/markdown.mjs";
import { until } from "../harness/wait.mjs";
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

test("the manual's recipe ends etcd's space alarm", async (t) => {
  const cluster = await new Cluster(t).start();
  const etcdctl = "etcdctl --endpoints https://a.example:7068 --cacert ca.pem --cert etcd-cert.pem --key etcd-key.pem";
  // A real alarm without 2 GiB of data: the last flag wins.
  await cluster.run(`printf '#!/bin/sh\\nexec %s "$@" --quota-backend-bytes=4000000' $(which etcd) > small; chmod +x small; mv small bin/etcd`);
  const before = cluster.etcdPid("a");
  process.kill(before, "SIGKILL");
  await until("etcd is restarted", () => cluster.etcdPid("a") !== before);
  await cluster.run("holdfast cluster wait --nodes 3 --timeout 2m");
  await cluster.assertRefused(`cd a/a.example; for _ in {1..200}; do head -c 100000 /dev/zero | ${etcdctl} put ballast; done`, /space exceeded/);
  await cluster.run(`cd a/a.example\n${snippets("docs/operations.md", "Failures", ["sh"])[0]}`);
  await cluster.run("holdfast cluster pause; holdfast cluster resume");
  await cluster.load.verify(url("b"));
});
