// Follows docs/deployment.md on four machines, with the etcd that Holdfast runs.

import assert from "node:assert/strict";
import { test } from "node:test";

import { snippets } from "../docs/markdown.mjs";
import { until } from "../harness/wait.mjs";
import { Cluster, url } from "./cluster.mjs";
import { enterLab, Operator } from "./lab.mjs";

enterLab();

test("no write is lost through kills, a partition, a replacement and a fourth machine", async (t) => {
  const cluster = await new Cluster(t).start();
  const { load } = cluster;
  // They share one kernel and one disk.
  assert.match(cluster.printed, /survives the loss of a disk: NO \(1024 partitions\), a machine: NO .*, a zone: yes/);
  await cluster.untilEtcd("+++");
  const curl = "curl -sS --http1.1 --noproxy '*' --cacert cluster/ca.pem";
  for (const port of [7068, 7069]) {
    const withPair = (prefix) => `${curl} https://a.example:${port}/version --cert cluster/b.example/${prefix}cert.pem --key cluster/b.example/${prefix}key.pem`;
    assert.match(await cluster.run(withPair("etcd-")), /etcdserver/);
    for (const command of [withPair(""), `${curl} https://a.example:${port}/version`]) await cluster.assertRefused(command, /^curl: /);
  }
  await cluster.assertRefused("exec nsenter --net=/run/netns/d holdfast serve --config cluster/a.example/node.toml", /needs its own directory/);

  const killed = cluster.etcdPid("a");
  process.kill(killed, "SIGKILL");
  await until("etcd is restarted", () => cluster.etcdPid("a") !== killed);

  await cluster.run("ip link set to-b down");
  await cluster.untilEtcd("+-+");
  await load.goesOn();
  const probe = (query) => cluster.run(`nsenter --net=/run/netns/b ${curl} ${url("b")}/readyz${query}`);
  assert.deepEqual([await probe(""), await probe("?quorum=true")], ["ok\n", "this node reaches too few peers for a quorum\n"]);
  await cluster.run("ip link set to-b up");
  await until("b has a quorum", async () => (await probe("?quorum=true")) === "ok\n");
  await cluster.untilHealthy(3);

  await cluster.kill("c");
  await cluster.untilEtcd("++-");
  await load.goesOn();
  await cluster.run("ip link set to-c nomaster");
  await cluster.install("c");
  await until("c waits for the others", () => /cannot join etcd yet/.test(cluster.machines.c.stderr));
  await cluster.run("ip link set to-c master switch");
  await cluster.untilEtcd("+++");
  assert.match(cluster.machines.c.stderr, /removed this machine's former member/);
  await cluster.untilHealthy(3);

  await cluster.run(snippets("docs/deployment.md", "Add a machine", ["sh"])[0]);
  await cluster.install("d");
  await cluster.untilHealthy(4);
  assert.doesNotMatch(cluster.machines.d.stderr, /started etcd/);

  assert.equal(await cluster.kill("b", "SIGTERM"), 0);
  assert.throws(() => process.kill(cluster.etcdPid("b"), 0), /ESRCH/);
  await cluster.untilEtcd("+-+");
  assert.match((await cluster.status()).etcd_members[2].certificate_expires, /^20/);
  assert.match((await load.send("GET", `${url("a")}/metrics`)).text, /etcd_member_up\{member="https:..b.example:7068"\} 0.*\nholdfast_etcd_certificate_expiry_timestamp_seconds \d{10}/s);
  await load.verify(url("d"));
});

test("a bad start names its remedy, and writes nothing", async (t) => {
  const operator = new Operator(t);
  const own = "cluster/127.0.0.1";
  await operator.run("holdfast init cluster --host 127.0.0.1,127.0.0.2,127.0.0.3");
  const [before, serve] = [await operator.run(`ls ${own}`), `exec holdfast serve --config ${own}/node.toml`];
  await operator.assertRefused(`PATH=bin; ${serve}`, /cannot be run.*apt install etcd-server/);
  await operator.run("printf '#!/bin/sh\\necho etcd Version: 3.3.25' > bin/etcd; chmod +x bin/etcd");
  await operator.assertRefused(serve, /3\.4 or later.*"3\.3\.25"/);
  for (const prefix of ["etcd-", ""]) {
    await operator.run(`cd ${own}; openssl x509 -in ${prefix}cert.pem -signkey ${prefix}key.pem -days 0 -out old; mv old ${prefix}cert.pem; sleep 1.1`);
    await operator.assertRefused(serve, new RegExp(`/${prefix}cert.pem has expired.*--renew`));
  }
  await operator.assertRefused("holdfast cluster invite 127.0.0.1", /exists/);
  await operator.run(`holdfast cluster invite 127.0.0.1 --renew; openssl verify -CAfile cluster/ca.pem ${own}/*cert.pem`);
  assert.equal(await operator.run(`ls ${own}`), before);
});
