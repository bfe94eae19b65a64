// A machine with two disks stays away, while the other machines' disks are more than half full.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Cluster, url } from "./cluster.mjs";
import { enterLab } from "./lab.mjs";

enterLab();

const MIB = 1 << 20;

class SmallDisks extends Cluster {
  async install(name) {
    await this.run(`for disk in /run/${name}{1,2}; do mkdir $disk; mount -t tmpfs -o size=128m none $disk; done
      sed -i 's|/run/disk|/run/${name}|g' cluster/${name}.example/node.toml`);
    await super.install(name);
  }
}

test("an absent machine is waited for, and no check says yes meanwhile", async (t) => {
  const cluster = await new SmallDisks(t).start("--reserve=1Mi --out-after-s=10 --lease-ttl-s=2", "--data-dirs '/run/disk1, /run/disk2'");
  const wait = "holdfast cluster wait --nodes 6 --timeout 2m";
  const put = (name, mib) => cluster.run(`mkdir ${name}; head -c ${mib}M /dev/urandom | split -b 2M - ${name}/; holdfast put -r ${name} files/${name}/`);
  const refused = (command, reason) => cluster.assertRefused(`holdfast cluster ${command} --timeout 10s`, reason);
  await cluster.run(wait);
  await put("before", 100);

  // A yes for one disk is none for the process, which runs the other disk too.
  const keepRunning = /warning: this checks only some disks of b\.example, so keep its process running/;
  const check = (names) => cluster.run(`holdfast cluster ok-to-stop ${names} --timeout 2m 2>&1`);
  assert.match(await check("b.example:/run/b1"), keepRunning);
  assert.doesNotMatch(await check("b.example:/run/b1 b.example:/run/b2"), /warning/);

  assert.doesNotMatch(await cluster.run("holdfast cluster maintenance b.example --for 1h --timeout 2m 2>&1"), /warning/);
  await Promise.all([
    refused("ok-to-stop c.example", /no quorum.*b\.example is in maintenance/),
    refused("maintenance c.example:/run/c1 --for 1h", /b\.example is in maintenance/),
    refused("ok-to-stop e.example", /no machine, disk or zone/),
  ]);
  await cluster.run("holdfast cluster maintenance b.example --end; holdfast cluster ok-to-stop c.example --timeout 2m");
  await cluster.kill("c");
  await Promise.all([
    refused("wait --nodes 3", /c\.example is down/),
    refused("ok-to-stop b.example", /no quorum.*etcd would have 1 of its 3/),
    cluster.untilFinding(/zone c\.example are not restored elsewhere, because too few other zones/),
  ]);
  await put("during", 4);
  const { nodes, findings } = await cluster.status();
  assert.deepEqual(nodes.map((node) => node.replica_of), Array(6).fill(512));
  // On a busy host, a running peer can be suspected for a moment too.
  assert.deepEqual(nodes.filter((node) => node.machine === "c.example").map((node) => node.up), [false, false]);
  assert.equal(findings.filter((it) => it.code === "node-down" && it.problem.includes("c.example")).length, 2);
  assert.match((await cluster.load.send("GET", `${url("a")}/metrics`)).text, /^holdfast_findings\{.*code="node-down".*\} [2-5]$/m);

  const sentToC = async () => JSON.parse(await cluster.run("ip -json -stats link show to-c"))[0].stats64.tx.bytes;
  const before = await sentToC();
  cluster.serve("c");
  await cluster.run(wait);
  const received = ((await sentToC()) - before) / MIB;
  t.diagnostic(`it missed 4 MiB of 104, and received ${received.toFixed(1)}`);
  assert.ok(received >= 4 && received < 40, `${received} MiB`);

  await cluster.run("rm -r /run/b2/wal");
  await cluster.untilFinding(/disk-down: .*\/run\/b2.*/);
  assert.match(await cluster.run("holdfast cluster status"), /(down|unreachable) .* b\.example:\/run\/b2/);
  await refused("maintenance b.example:/run/b2 c.example --for 1h", keepRunning);
  await refused("drain b.example", /--share-zones/);
  await cluster.load.verify(url("c"));
});
