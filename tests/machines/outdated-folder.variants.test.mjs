// A rotation recognizes an outdated or damaged `cluster/`, also when the cluster has trouble of its own.

import assert from "node:assert/strict";
import { test } from "node:test";

import { until } from "../harness/wait.mjs";
import { Cluster, DELIVER } from "./cluster.mjs";
import { enterLab } from "./lab.mjs";
import { Clock } from "./procedures/clock.mjs";

enterLab();

const rotate = (flags) => `holdfast cluster rotate ${flags} --yes ${DELIVER}`;
const RETIRE = "holdfast cluster retire d.example --timeout 2m";
const WAS_RETIRED = /nothing was changed: d\.example was retired/;

/** Leaves a copy of `cluster/` in `outdated/`. */
async function addFourthMachine(cluster) {
  await cluster.run("holdfast cluster invite d.example; cp -r cluster outdated");
  await cluster.install("d");
  await cluster.run("holdfast cluster wait --nodes 4 --timeout 2m");
}

test("a retirement outlives etcd, and a second one outdates the copies in between", async (t) => {
  const cluster = await new Cluster(t).start();
  await addFourthMachine(cluster);
  await cluster.run(`${RETIRE}; holdfast cluster undrain d.example; cp d/d.example/secrets.toml .`);
  const lost = cluster.etcdPid("a");
  await cluster.run("for state in [abc]/*/state; do mv $state/etcd $state/gone; done");
  await until("etcd starts anew", () => cluster.etcdPid("a") !== lost);
  await cluster.run("holdfast cluster wait --nodes 4 --timeout 2m");
  await cluster.assertRefused(rotate("secrets --folder outdated"), WAS_RETIRED);

  for (const loss of ["rm tidied/d.example/retired", "rm -r tidied/d.example; holdfast cluster invite d.example --folder tidied"]) {
    await cluster.assertRefused(`rm -rf tidied; cp -r cluster tidied; ${loss}; ${rotate("secrets --folder tidied")}`, WAS_RETIRED);
  }

  await cluster.run(`holdfast cluster invite d.example --renew; ${rotate("certificates")}; cp -r cluster taken-back`);
  await cluster.run(`holdfast cluster drain d.example; ${RETIRE}; holdfast cluster undrain d.example`);
  await cluster.assertRefused(rotate("secrets --folder taken-back"), WAS_RETIRED);
  await cluster.run("holdfast cluster invite d.example --renew; holdfast cluster drain d.example");
  await cluster.run(`${RETIRE} --folder outdated; holdfast cluster undrain d.example`);
  await cluster.assertRefused(rotate("secrets"), WAS_RETIRED);
  await cluster.assertRefused(rotate("secrets --readmit c.example"), /c\.example was never retired/);
  await cluster.run("cmp secrets.toml d/d.example/secrets.toml");
  await cluster.run(`${rotate("secrets --readmit d.example --step")}; ${rotate("secrets")}; cmp {cluster,d/d.example}/secrets.toml`);
});

test("a copy that never knew a machine does not call a rotation complete whose keys left with it", async (t) => {
  const cluster = await new Cluster(t).start();
  await cluster.run(`${rotate("secrets --step")}; cp -r cluster midway`);
  await addFourthMachine(cluster);
  await cluster.run(RETIRE);
  await cluster.kill("d");
  await cluster.assertRefused(rotate("secrets --folder midway"), /from before d\.example was retired/);
});

/** Its certificates expire when its clock is set to the present. */
async function startInThePast(t) {
  const cluster = new Cluster(t);
  const clock = new Clock(cluster.path("clock"), 900);
  const spawn = cluster.spawn.bind(cluster);
  cluster.spawn = (script) => spawn(`${clock.exports()}\n${script}`);
  return { cluster: await cluster.start(), clock };
}

test("expired certificates are renewed only from the current folder", async (t) => {
  const { cluster, clock } = await startInThePast(t);
  await addFourthMachine(cluster);
  await cluster.run(`${RETIRE}; cp d/d.example/{ca,etcd-key}.pem .; holdfast init other --host a.example,b.example,c.example`);
  clock.set(0);
  await cluster.assertRefused(rotate("secrets"), /expired/);
  // HOLDFAST_CA still names the nodes' CA, but only the folder's own may have signed an expired certificate.
  await cluster.assertRefused(rotate("certificates --folder other"), /certificate expired/);
  await cluster.assertRefused(rotate("certificates --endpoint https://192.0.2.1:7070"), /certificate expired/);
  await cluster.assertRefused(rotate("certificates --new-ca --folder outdated"), WAS_RETIRED);
  assert.match(await cluster.run(`holdfast cluster rotate certificates ${DELIVER}`), /rotation is complete/);
  await cluster.run("holdfast cluster status; cmp ca.pem d/d.example/ca.pem; cmp etcd-key.pem d/d.example/etcd-key.pem");
});

test("a key file that cannot be read is named, and only a missing disk key passes", async (t) => {
  const cluster = await new Cluster(t).start("", "--encrypt");
  for (const [name, kind] of [["disk.key", "secrets"], ["disk.key", "disk-key"], ["ca.pem", "secrets"], ["secrets.toml", "disk-key"]]) {
    const file = `damaged/b.example/${name}`;
    for (const damage of [`echo nonsense > ${file}`, `ln -sf unmounted ${file}`]) {
      await cluster.run(`rm -rf damaged; cp -r cluster damaged; ${damage}`);
      await cluster.assertRefused(rotate(`${kind} --folder damaged --timeout 3s`), new RegExp(file));
      await cluster.run("test ! -e damaged/key_rotation");
    }
  }
  for (const damage of [": >", "ln -sf unmounted"]) {
    await cluster.run(`rm -rf damaged; cp -r cluster damaged; ${damage} damaged/disk.key`);
    for (const command of ["cluster invite d.example --folder", "cluster rotate secrets --folder", "init new --secrets-from"]) {
      await cluster.assertRefused(`holdfast ${command} damaged`, /damaged\/disk\.key/);
    }
  }
  for (const [name, kind] of [["disk.key", "disk-key"], ["etcd-key.pem", "certificates"]]) {
    await cluster.assertRefused(`holdfast cluster rotate ${kind} --deliver false`, /is unfinished/);
    await cluster.assertRefused(`: > cluster/c.example/${name}; ${rotate(kind)}`, new RegExp(`nothing was delivered: cluster/c.example/${name}`));
    await cluster.run(`test -s c/c.example/${name}; holdfast cluster invite c.example --renew; ${rotate(kind)}`);
  }
  assert.match(await cluster.run(`rm cluster/b.example/disk.key; ${rotate("secrets")}`), /rotation is complete/);
});

test("a rotation names a machine that it has left out", async (t) => {
  const cluster = await new Cluster(t).start();
  const printed = await cluster.run(`holdfast cluster invite d.example; ${rotate("secrets")}`);
  assert.deepEqual(printed.match(/\S+(?= is not running in the cluster)/g), ["d.example"]);
});

test("a CA's key that is offline or outdated signs nothing", async (t) => {
  const cluster = await new Cluster(t).start();
  await cluster.assertRefused(`mv cluster/private_ca vault; ${rotate("certificates --new-ca")}`, /lacks private_ca\/.*create it empty/);
  await cluster.run(`mkdir cluster/private_ca; ${rotate("certificates --new-ca")}; holdfast cluster invite d.example`);
  await cluster.assertRefused(`cp vault/key.pem cluster/private_ca; ${rotate("certificates")}`, /not those of a CA in ca\.pem/);
  await cluster.run("holdfast cluster wait --nodes 3 --timeout 2m");
});

test("a forgotten renewal issues new certificates, also while a machine is dead", async (t) => {
  const { cluster, clock } = await startInThePast(t);
  await cluster.kill("c");
  await cluster.assertRefused("holdfast cluster rotate certificates --deliver false", /is unfinished/);
  clock.set(0);
  await cluster.assertRefused(rotate("certificates --timeout 15s"), /is unfinished.*c\.example: a node does not answer/);
  await cluster.run("holdfast cluster status; holdfast cluster invite c.example --renew; cp cluster/c.example/*.pem c/c.example");
  cluster.serve("c");
  assert.match(await cluster.run(rotate("certificates")), /rotation is complete/);
});

test("a machine that is down at a delivery keeps its certificate from another CA", async (t) => {
  const cluster = await new Cluster(t).start();
  await cluster.kill("b");
  await cluster.run("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=b.example -keyout key.pem -out cert.pem; cp {cert,key}.pem b/b.example");
  cluster.serve("b");
  await cluster.run(`holdfast cluster wait --nodes 3 --timeout 2m; ${rotate("certificates --new-ca --step")}`);
  await cluster.kill("b");
  await cluster.assertRefused(rotate("certificates --new-ca --timeout 5s"), /b\.example: a node does not answer/);
  await cluster.run("cmp {.,b/b.example}/cert.pem; cmp {.,b/b.example}/key.pem");
});

test("a forgotten change of the CA renews expired certificates while a machine is dead", async (t) => {
  const { cluster, clock } = await startInThePast(t);
  await cluster.run(rotate("certificates --new-ca --step"));
  await cluster.kill("c");
  clock.set(0);
  await cluster.assertRefused(rotate("certificates --timeout 15s"), /is unfinished.*c\.example: a node does not answer/);
  await cluster.run("holdfast cluster status");
});

test("a new CA replaces a lost one after the certificates have expired", async (t) => {
  const { cluster, clock } = await startInThePast(t);
  clock.set(0);
  assert.match(await cluster.run(`rm cluster/private_ca/*; ${rotate("certificates --new-ca")}; holdfast cluster status`), /rotation is complete/);
});

test("a missing file makes no machine store its data in plain text, or on the wrong disk", async (t) => {
  const cluster = new Cluster(t);
  await cluster.run("holdfast init cluster --host a.example,b.example,c.example --encrypt; mv cluster/disk.key .; holdfast cluster invite d.example");
  await cluster.assertRefused("exec nsenter --net=/run/netns/d holdfast serve --config cluster/d.example/node.toml", /disk\.key/);
  await cluster.assertRefused(": > cluster/private_ca/data-dirs; holdfast cluster invite e.example", /data-dirs is empty/);
});
