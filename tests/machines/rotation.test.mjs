// `cluster rotate` on three encrypted machines under load, and what the old `cluster/` can do afterwards.

import assert from "node:assert/strict";
import { test } from "node:test";

import { until } from "../harness/wait.mjs";
import { Cluster, DELIVER, url } from "./cluster.mjs";
import { enterLab } from "./lab.mjs";

enterLab();

test("everything is rotated without a failed request, and the old folder opens nothing", async (t) => {
  const cluster = await new Cluster(t).start("", "--encrypt");
  const rotate = (what) => `holdfast cluster rotate ${what} ${DELIVER}`;
  await cluster.run("cp -r cluster old");

  await cluster.assertRefused(`${rotate("secrets").replace("'cp", "'test $HOST != c.example && cp")}`, /unfinished.*c\.example/);
  await cluster.untilFinding(/rotation: /);
  for (const what of ["secrets", "certificates --new-ca", "disk-key"]) {
    if (what === "disk-key") await cluster.run(rotate("disk-key --step"));
    else await cluster.assertRefused(rotate(what), /run it again with --yes/);
    await cluster.run("rm -rf midway; cp -r cluster midway");
    cluster.load.use(cluster.credentials());
    await cluster.load.goesOn();
    await cluster.run(rotate(`${what} --yes`));
    await cluster.assertRefused(rotate(`${what} --folder midway`), /nothing was delivered.*outdated copy/);
  }
  await cluster.load.goesOn();
  assert.deepEqual(cluster.load.failures, []);
  assert.doesNotMatch(await cluster.findings(), /^(rotation|next-start|certificate|etcd):/m);

  await cluster.run("holdfast cluster pause --token-file old/admin.key && exit 1; test $? = 6");
  await cluster.assertRefused(`HOLDFAST_CA=cluster/ca.pem ${rotate("secrets --folder old")}`, /outdated copy/);
  for (const address of [..."abc"].flatMap((name) => [`${name}.example:7068`, `${name}.example:7069`])) {
    const askEtcd = (folder) => `curl -sS --http1.1 --noproxy '*' --cacert cluster/ca.pem https://${address}/version --cert ${folder}/b.example/etcd-cert.pem --key ${folder}/b.example/etcd-key.pem`;
    assert.match(await cluster.run(askEtcd("cluster")), /etcdserver/);
    await cluster.assertRefused(askEtcd("old"), /^curl: /);
  }

  await cluster.run("holdfast cluster ok-to-stop c.example --timeout 2m");
  await cluster.kill("c");
  const serveOnC = "exec nsenter --net=/run/netns/c holdfast serve --config c/c.example/node.toml";
  await cluster.assertRefused(`${serveOnC} --encryption-key-file old/disk.key`, /the data directory .*key/);
  await cluster.assertRefused(`${serveOnC} --secrets-file old/secrets.toml`, /data.key/);

  // A replacement with retired secrets, which etcd still admits.
  await cluster.run("rm -r c/c.example/data; cp old/secrets.toml c/c.example/");
  cluster.serve("c");
  await until("it has registered", async () => (await cluster.status()).nodes.length === 4);
  for (const command of ["pause", "apply --replication 1", "maintenance a.example --end"]) {
    await cluster.assertRefused(`holdfast cluster ${command} --endpoint ${url("c")} --token-file old/admin.key --timeout 3s`, /^error: (?!unexpected argument|unauthenticated|cannot read)/m);
  }
  const { paused, replication } = await cluster.status();
  assert.deepEqual({ paused, replication }, { paused: false, replication: 3 });

  await cluster.kill("c");
  await cluster.install("c");
  await cluster.run("cmp cluster/disk.key c/c.example/disk.key; holdfast cluster wait --nodes 3 --timeout 2m");
  await cluster.load.verify(url("c"));
});
