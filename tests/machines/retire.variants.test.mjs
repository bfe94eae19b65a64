// etcd's members change while the cluster serves.

import assert from "node:assert/strict";
import { test } from "node:test";

import { until } from "../harness/wait.mjs";
import { Cluster, DELIVER, url } from "./cluster.mjs";
import { enterLab } from "./lab.mjs";

enterLab();

for (const isDead of [false, true]) {
  test(`a ${isDead ? "dead" : "running"} founder is retired, and its seat goes to a new machine`, async (t) => {
    const cluster = await new Cluster(t).start();
    await cluster.assertRefused("holdfast cluster retire b.example", /nothing was changed.*cluster invite/);
    await cluster.run("holdfast cluster invite d.example");
    await cluster.install("d");
    await cluster.run("holdfast cluster wait --nodes 4 --rebalanced --timeout 2m");
    assert.equal((await cluster.status()).partitions.moving, 0);
    if (isDead) await cluster.kill("b");
    assert.match(await cluster.run("holdfast cluster retire b.example --timeout 1ms && exit 1; test -e cluster/b.example/retired"), /go to d\.example/);
    assert.match(await cluster.run("holdfast cluster retire b.example --timeout 2m"), /is retired/);
    if (!isDead) assert.deepEqual(cluster.load.failures, []);
    await cluster.kill("b");
    assert.equal(await cluster.run("sort cluster/private_ca/etcd-members"), "a.example\nc.example\nd.example\n");

    // Their settings still name the old members.
    for (const name of "cda") {
      await cluster.run(`holdfast cluster ok-to-stop ${name}.example --timeout 2m`);
      await cluster.kill(name);
      await cluster.load.goesOn();
      cluster.serve(name);
      await cluster.run("holdfast cluster wait --nodes 3 --timeout 2m");
    }
    await cluster.load.verify(url("d"));
  });
}

test("a handover that another member's death has stalled can be turned around", async (t) => {
  const cluster = await new Cluster(t).start();
  await cluster.run("holdfast cluster invite d.example");
  await cluster.install("d");
  await cluster.run("holdfast cluster wait --nodes 4 --timeout 2m; holdfast cluster maintenance b.example --for 1h --timeout 2m");
  await cluster.assertRefused("holdfast cluster retire c.example", /nothing was changed: b\.example is in maintenance/);
  // While its port is taken, d cannot take the seat.
  const squatter = cluster.spawn(`exec nsenter --net=/run/netns/d ${process.execPath} -e 'net.createServer().listen(7069, () => console.log("up"))'`);
  await until("the port is taken", () => squatter.stdout);
  await cluster.assertRefused("holdfast cluster maintenance b.example --end; holdfast cluster retire c.example --timeout 1ms", /not retired yet/);
  await cluster.run("holdfast cluster undrain c.example; holdfast cluster invite c.example --renew");
  await cluster.kill("b");
  await cluster.untilEtcd("+--+");
  squatter.kill("SIGKILL");
  assert.match(await cluster.run("holdfast cluster retire b.example --timeout 170s"), /go to c\.example.*is retired/s);
  await cluster.run("holdfast cluster wait --nodes 3 --timeout 2m");
  await cluster.load.verify(url("d"));
});

test("a lost etcd is founded again while one machine is off, which then joins it", async (t) => {
  const cluster = await new Cluster(t).start();
  await cluster.kill("c");
  await cluster.run("ip link set to-c down");
  await cluster.untilEtcd("++-");
  const lost = cluster.etcdPid("a");
  await cluster.run("for state in [ab]/*/state; do mv $state/etcd $state/gone; done");
  await until("etcd starts anew", () => cluster.etcdPid("a") !== lost);
  await cluster.untilEtcd("++-");
  await cluster.load.goesOn();
  await cluster.run("ip link set to-c up");
  cluster.serve("c");
  await cluster.run("holdfast cluster wait --nodes 3 --timeout 2m");
  await cluster.load.verify(url("c"));
});

test("a retired machine gets no keys through an outdated folder, and keeps none of an unfinished rotation", async (t) => {
  const cluster = await new Cluster(t).start();
  const rotate = (flags) => `holdfast cluster rotate ${flags} ${DELIVER}`;
  await cluster.run("cp -r cluster first; holdfast cluster invite d.example");
  await cluster.install("d");
  await cluster.run("holdfast cluster wait --nodes 4 --timeout 2m");
  await cluster.assertRefused(rotate("certificates --folder first"), /nothing was changed: d\.example has no directory here/);
  await cluster.run(`cp -r cluster second; ${rotate("secrets --step")}; cp -r cluster outdated`);
  await cluster.assertRefused(rotate("certificates --folder second --timeout 5s"), /nothing was changed.*a data key that second\/a\.example\/secrets\.toml lacks/);
  await cluster.run("holdfast cluster drain d.example");
  await cluster.assertRefused(rotate("secrets --yes"), /nothing was delivered: d\.example is drained, but not retired/);
  await cluster.run("holdfast cluster retire d.example --timeout 2m; cp d/d.example/{secrets.toml,ca.pem} .");
  await cluster.assertRefused(rotate("secrets --yes --folder outdated"), /nothing was delivered: d\.example was retired/);
  await cluster.assertRefused(rotate("certificates --new-ca --yes --folder outdated"), /nothing was changed: d\.example was retired/);
  // As if it had joined again by itself.
  await cluster.run("holdfast cluster undrain d.example");
  await cluster.assertRefused(rotate("secrets --yes --folder outdated"), /nothing was delivered: d\.example was retired/);
  await cluster.run("holdfast cluster retire d.example --timeout 2m");
  await cluster.run("cmp secrets.toml d/d.example/secrets.toml; cmp ca.pem d/d.example/ca.pem");

  await cluster.kill("d");
  await cluster.assertRefused(rotate("secrets --yes"), /from before d\.example was retired.*rotate secrets. once more/);
  assert.match(await cluster.run(rotate("secrets --yes")), /rotation is complete/);
  const [, ...leaked] = (await cluster.run("grep -o 'hfk_root_[0-9a-f]*' secrets.toml")).trim().split("\n");
  assert.equal(leaked.length, 1);
  await cluster.run(`echo ${leaked[0]} > leaked; holdfast cluster pause --token-file leaked && exit 1; test $? = 6`);
});

test("no rotation runs from a folder that lacks the current disk key or CA", async (t) => {
  const cluster = await new Cluster(t).start("", "--encrypt");
  for (const [what, lacking] of [["disk-key", /outdated\/a\.example\/disk\.key lacks/], ["certificates --new-ca", /a CA that this directory lacks/]]) {
    await cluster.run(`rm -rf outdated; cp -r cluster outdated; holdfast cluster rotate ${what} --yes ${DELIVER}`);
    await cluster.assertRefused(`holdfast cluster rotate secrets --yes --folder outdated --timeout 5s ${DELIVER}`, lacking);
    await cluster.run("cmp cluster/secrets.toml outdated/secrets.toml; cmp cluster/secrets.toml a/a.example/secrets.toml");
  }
  await cluster.run(`holdfast cluster rotate secrets --step ${DELIVER}; cp -r cluster midway; holdfast cluster rotate disk-key ${DELIVER}`);
  await cluster.assertRefused(`holdfast cluster rotate secrets --yes --folder midway ${DELIVER}`, /nothing was delivered.*midway\/.\.example\/disk\.key lacks/);
  await cluster.run(`holdfast cluster rotate secrets --yes ${DELIVER}`);
});

test("a retired machine that returns after etcd was rebuilt learns that it has no seat", async (t) => {
  const cluster = await new Cluster(t).start();
  await cluster.run("holdfast cluster invite d.example");
  await cluster.install("d");
  await cluster.run("holdfast cluster wait --nodes 4 --timeout 2m; holdfast cluster drain c.example");
  await until("c is drained", async () => /drained, but in etcd/.test(await cluster.run("holdfast cluster status")));
  await cluster.kill("c");
  await cluster.run("holdfast cluster retire c.example --timeout 2m");
  const lost = cluster.etcdPid("a");
  await cluster.run("for state in [abd]/*/state; do mv $state/etcd $state/gone; done");
  await until("etcd starts anew", () => cluster.etcdPid("a") !== lost);
  await cluster.run("holdfast cluster wait --nodes 3 --timeout 2m");
  cluster.serve("c");
  await until("c follows the seats", () => /a seat in etcd was handed over seats=".*d\.example/.test(cluster.machines.c.stderr));
  await cluster.run("holdfast cluster retire c.example --timeout 2m");
});
