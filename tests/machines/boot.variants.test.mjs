// Machines that start before their network or clock is ready, and certificates that near their end.

import assert from "node:assert/strict";
import { test } from "node:test";

import { until } from "../harness/wait.mjs";
import { Cluster, DELIVER, url } from "./cluster.mjs";
import { enterLab } from "./lab.mjs";

enterLab();

/** Signs the certificate of c in `folder` anew, valid from `offset` on. */
const redate = (folder, offset, days) => `cert=${folder}/c.example/cert.pem
  openssl x509 -x509toreq -in $cert -key \${cert/cert/key} -copy_extensions copy -out request
  faketime -f ${offset} openssl x509 -req -in request -copy_extensions copy -CA cluster/ca.pem -CAkey cluster/private_ca/key.pem -days ${days} -out redated; mv redated $cert`;

test("a start waits for DNS and the clock, and the first expiry is reported in time", async (t) => {
  const cluster = await new Cluster(t).start();
  const untilLogged = (pattern) => until(`c logs ${pattern}`, () => pattern.test(cluster.machines.c.stderr));
  await cluster.kill("c");
  await cluster.run(`cp /run/hosts hosts; grep -v c.example hosts > /run/hosts; ${redate("c", "+1d", 100)}`);
  cluster.serve("c");
  await untilLogged(/waiting to start.*cert\.pem/);
  await cluster.run(redate("c", "-1d", 21));
  await untilLogged(/waiting to start.*cannot resolve c\.example/);
  await cluster.run("cat hosts > /run/hosts; holdfast cluster wait --nodes 3 --timeout 2m");

  const daysLeft = async () => Math.round((Date.parse((await cluster.status()).first_certificate_expires) - Date.now()) / 86_400_000);
  await cluster.untilFinding(/certificate: .*c\.example expires within 20 days.*rotate certificates/);
  assert.equal(await daysLeft(), 20);
  await cluster.run("cp a/a.example/{cert,key}.pem b/b.example/; echo 'bogus = 1' >> b/b.example/node.toml");
  await cluster.untilFinding(/certificate: .*is not for b\.example/);
  await cluster.untilFinding(/next-start: on b\.example.*node\.toml.* line \d+/);
  await cluster.run("printf '#!/bin/sh\\necho etcd Version: 3.3.25' > bin/etcd; chmod +x bin/etcd");
  await cluster.untilFinding(/next-start: .*3\.3\.25/);
  await cluster.run(`rm bin/etcd; holdfast cluster rotate certificates ${DELIVER}`);
  await until("the expiry has moved", async () => (await daysLeft()) > 800);

  // An expired certificate in the folder lets no file be delivered unchecked.
  await cluster.run(redate("cluster", "-3d", 1));
  await cluster.assertRefused("holdfast cluster rotate certificates --yes --endpoint https://a.example:1 --deliver 'touch delivered'", /refused|connect/);
  await cluster.run("test ! -e delivered");
  await cluster.load.verify(url("c"));
});

test("machines with only IPv6 addresses serve", async (t) => {
  const cluster = new Cluster(t);
  await cluster.run(`echo ::1 localhost > /run/hosts; ip address add 2001:db8::100/64 dev switch nodad
    for name in a b c; do
      ip -4 -n $name address flush dev eth0; ip -n $name address add 2001:db8::$name/64 dev eth0 nodad
      echo 2001:db8::$name $name.example >> /run/hosts
    done`);
  await cluster.start();
  await cluster.run("holdfast cluster ok-to-stop b.example --timeout 2m");
  await cluster.load.verify(url("c"));
});
