// Machines whose etcd loses the data of some members or of all, fills up, or has the wrong version.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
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

test("a member that began to found etcd alone joins the others when they return", async (t) => {
  const cluster = await new Cluster(t).start();
  for (const name of "ab") await cluster.kill(name);
  // Since c cannot reach a, its new etcd gets another id, and the old one ignores it.
  await cluster.run("ip link set to-a down; mv c/c.example/state/etcd gone");
  await until("c has the data of a founder", () => existsSync(cluster.path("c/c.example/state/etcd/member/wal")));
  await cluster.kill("c");
  await cluster.run("ip link set to-a up");
  for (const name of "ab") cluster.serve(name);
  await cluster.untilEtcd("++-");
  cluster.serve("c");
  await cluster.run("holdfast cluster wait --nodes 3 --timeout 170s");
  assert.match(cluster.machines.c.stderr, /not in the etcd that it began to found/);
  await cluster.load.verify(url("c"));
});

test("an etcd of the wrong version is named, and rebuilding etcd is not advised", async (t) => {
  const cluster = await new Cluster(t).start();
  await cluster.kill("c");
  await cluster.run("rm -r c/c.example/state/etcd; printf '#!/bin/sh\\necho etcd Version: 3.9.0' > bin/etcd; chmod +x bin/etcd");
  cluster.serve("c");
  await cluster.untilFinding(/on c\.example, .*it has etcd 3\.9\.0, but the other members run 3\./);
  assert.doesNotMatch(await cluster.findings(), /etcd is lost/);
  await cluster.run("rm bin/etcd; holdfast cluster wait --nodes 3 --timeout 2m");
});

test("no member may stop while the other two cannot reach each other", async (t) => {
  const cluster = await new Cluster(t).start();
  const atB = `--endpoint ${url("b")}`;
  // As long as b leads, every member is healthy.
  await cluster.run(`cd b/b.example; export ETCDCTL_CACERT=ca.pem ETCDCTL_CERT=etcd-cert.pem ETCDCTL_KEY=etcd-key.pem
    id=$(etcdctl --endpoints https://b.example:7068 member list | grep b.example | cut -d, -f1)
    etcdctl --endpoints https://a.example:7068,https://b.example:7068,https://c.example:7068 move-leader $id`);
  for (const ports of ["7069", "7068, 7069"]) {
    await cluster.run(`nsenter --net=/run/netns/c nft 'add table inet cut; add chain inet cut in { type filter hook input priority 0; }; add rule inet cut in ip saddr 192.0.2.1 tcp dport { ${ports} } drop'`);
    await cluster.assertRefused(`holdfast cluster maintenance b.example --for 1h --timeout 20s ${atB}`, /a\.example does not reach etcd at https:..c\.example/);
    assert.match(await cluster.run(`holdfast doctor ${atB} || test $? = 1`), /only some machines reach etcd at https:..c\.example/);
    await cluster.run(`nsenter --net=/run/netns/c nft delete table inet cut; holdfast cluster ok-to-stop b.example --timeout 2m ${atB}`);
  }
  assert.doesNotMatch(cluster.machines.b.stderr, /rejected connection/);
});
