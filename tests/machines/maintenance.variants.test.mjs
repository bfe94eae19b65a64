// What may end an operator's maintenance, and what may not, on machines with two disks each.

import assert from "node:assert/strict";
import { test } from "node:test";

import { until } from "../harness/wait.mjs";
import { Cluster, url } from "./cluster.mjs";
import { enterLab } from "./lab.mjs";
import { Clock } from "./procedures/clock.mjs";

enterLab();

const WAIT = "holdfast cluster wait --nodes 6 --timeout 2m";

class TwoDisks extends Cluster {
  async start() {
    await super.start("--data-dirs=one,two --allow-shared-device");
    await this.run(WAIT);
    return this;
  }

  async disksOfB() {
    return (await this.status()).nodes.filter((node) => node.machine === "b.example" && node.up);
  }

  async inMaintenance() {
    return (await this.disksOfB()).filter((node) => node.maintenance_until).length;
  }

  /** Runs `script` on a disk of b, marks it, and waits until its node has started anew. */
  async restartDisk(folder, script = "true") {
    const find = async () => (await this.disksOfB()).find((node) => node.folder.endsWith(folder));
    const before = await find();
    await this.run(`cd b; holdfast disk remove ${folder}`);
    await until(`${folder} has stopped`, async () => !(await find()));
    await this.run(`cd b; ${script}; holdfast disk add ${folder} --allow-shared-device`);
    await until(`${folder} runs again`, async () => (await find())?.started_unix_ms > before.started_unix_ms);
    await this.run(WAIT);
  }

  async restart(name) {
    await this.kill(name);
    this.serve(name);
  }
}

test("a machine's maintenance lasts as long as its process", async (t) => {
  const cluster = await new TwoDisks(t).start();
  await cluster.run("holdfast cluster maintenance b.example --for 1h --timeout 2m");
  // A second operator's announcement does not shorten the first.
  await cluster.run("holdfast cluster maintenance b.example --for 1s --timeout 2m");
  await cluster.restartDisk("one");
  await cluster.restartDisk("two", "mv two removed; mkdir two");
  assert.equal(await cluster.inMaintenance(), 2);
  await cluster.assertRefused("holdfast cluster maintenance c.example --for 1h --timeout 10s", /b\.example is in maintenance/);
  await cluster.restart("b");
  await cluster.run("holdfast cluster ok-to-stop c.example --timeout 2m");
  await cluster.load.verify(url("b"));
});

test("a disk's maintenance outlasts its node's restart, and ends with a new disk", async (t) => {
  const cluster = await new TwoDisks(t).start();
  const [disk] = (await cluster.disksOfB()).filter((node) => node.folder.endsWith("one"));
  await cluster.run(`holdfast cluster maintenance ${disk.node_id} --for 1h --timeout 2m`);
  await cluster.restartDisk("one");
  await cluster.assertRefused("holdfast cluster ok-to-stop c.example --timeout 10s", /b\.example is in maintenance/);
  await cluster.restartDisk("one", "mv one removed; mkdir one");
  await cluster.run("holdfast cluster ok-to-stop c.example --timeout 2m");
  assert.equal(await cluster.inMaintenance(), 0);
});

test("a machine whose clock is ahead is named, and ends no maintenance", async (t) => {
  const cluster = await new TwoDisks(t).start();
  const { prelude } = cluster;
  const clock = new Clock(cluster.path("clock"), 0);
  cluster.prelude = clock.exports();
  await cluster.restart("c");
  cluster.prelude = prelude;
  await cluster.run(`${WAIT}; holdfast cluster maintenance b.example --for 1h --timeout 2m`);
  clock.set(-1);
  await cluster.assertRefused(`holdfast cluster maintenance c.example --for 1h --timeout 10s --endpoint ${url("c")}`, /clocks are 14\d\d minutes apart.*a\.example is far from the clock/);
  assert.equal(await cluster.inMaintenance(), 2);
  await cluster.untilFinding(/clock: .*c\.example/);
  await cluster.run("holdfast cluster maintenance b.example --end; holdfast cluster ok-to-stop c.example --timeout 2m");
  await cluster.assertRefused("holdfast cluster ok-to-stop b.example --timeout 10s", /c\.example is far from the clock/);
});
