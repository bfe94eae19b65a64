// `index-dir` on machines with two disks each: moving the index out and back, losing its device, and the refusals.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, test } from "node:test";

import { assertPlanted, attempt, BUCKET, KEY, plant, QUICK, readable, secret, writeKeys } from "../encryption/folders.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, forEachNumber, MIB, Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { until, within } from "../harness/wait.mjs";
import { enterMountNamespace, mountDisk, takeLastByte } from "./small-disk.mjs";

enterMountNamespace();

const REGISTRY = "--registry-dir=registry";
const CLUSTER = [REGISTRY, ...QUICK, "--allow-shared-device", "--reserve=8Mi", "--wave=1024", "--join-delay-s=1", "--lease-ttl-s=2"];
/** A body in the index, one in the WAL, and one in a file of its own. */
const BODY_BYTES = [100, 20_000, MIB + 1];

const indexFiles = (folder) => readdirSync(folder, { recursive: true }).filter((path) => /(^|\/)heads\.redb$/.test(path));

function wipe(folder) {
  for (const name of readdirSync(folder)) rmSync(join(folder, name), { recursive: true });
}

/** A process with two disks and a zone of its own. Its `ssd` is a separate device, since the nodes tell which ones they share. */
class Machine extends Server {
  static async create(scope, name, flags) {
    const machine = new Machine(scope, name, [await freePort()], undefined, flags);
    machine.disks = [`${machine.folder}-a`, `${machine.folder}-b`];
    machine.ssd = `${machine.folder}-ssd`;
    mountDisk(scope, machine.ssd, "size=64m");
    return machine;
  }

  /** Whether the next start has `index-dir`. */
  usesSsd = false;

  spawn() {
    // The second disk takes the next peer port, so each machine gets a loopback address of its own.
    const peers = `127.94.${this.port >> 8}.${this.port & 255}:${this.port}`;
    const own = [`--client-listen=${this.address}`, `--peer-listen=${peers}`, `--data-dirs=${this.disks}`, `--state-dir=${this.folder}-state`];
    if (this.usesSsd) own.push(`--index-dir=${this.ssd}`);
    this.program = this.scope.spawn(this.name, binary, ["serve", ...own, ...this.flags]);
    return this.program;
  }

  async markSsd() {
    const { status, stderr } = await attempt(this.scope, binary, "disk", "add", this.ssd);
    assert.equal(status, 0, stderr);
  }

  /** The lines of one metric. */
  async samples(name) {
    const { text } = await this.request("GET", "/metrics");
    return text.split("\n").filter((line) => line.startsWith(`holdfast_${name}{`));
  }

  /** Asserts that each of its two indexes exists once, in the place that the setting names. */
  assertIndexesPlaced() {
    assert.equal(indexFiles(this.ssd).length, this.usesSsd ? 2 : 0, `indexes in ${this.ssd}`);
    for (const disk of this.disks) {
      assert.equal(indexFiles(disk).length, this.usesSsd ? 0 : 1, `indexes in ${disk}`);
      assert.equal(existsSync(join(disk, "index-dir")), this.usesSsd, `the file index-dir in ${disk}`);
    }
  }
}

/** Machines, and the objects whose writes they have acknowledged. */
class Cluster {
  machines = [];
  /** By name. A deleted object has `null`. */
  #bodies = new Map();

  static async start(scope, count, ...flags) {
    const cluster = new Cluster();
    for (let number = 1; number <= count; number++) cluster.machines.push(await Machine.create(scope, `machine-${number}`, [...CLUSTER, ...flags]));
    await Promise.all(cluster.machines.map((machine) => machine.start()));
    await cluster.untilHealthy();
    return cluster;
  }

  /** Fails with the log of a machine that exits meanwhile. */
  untilHealthy() {
    const exits = this.machines.map(({ name, program }) => program.exited.then(() => assert.fail(`${name} exited: ${program.stderr}`)));
    return Promise.race([this.machines[0].cli.run("cluster", "wait", `--nodes=${2 * this.machines.length}`, "--timeout=2m"), ...exits]);
  }

  async restart(machine, { usesSsd }) {
    assert.equal(await machine.stop(), 0);
    machine.usesSsd = usesSsd;
    await machine.start();
    await this.untilHealthy();
    machine.assertIndexesPlaced();
  }

  /** Writes objects of each size. They are enough to reach both disks of a machine. */
  write(machine, prefix) {
    return forEachNumber(16, async (number) => {
      const body = randomBytes(BODY_BYTES[number === 0 ? 2 : number % 2]);
      await machine.put(`b/${prefix}/${number}`, body);
      this.#bodies.set(`b/${prefix}/${number}`, body);
    });
  }

  async remove(machine, name) {
    assert.equal((await machine.object("DELETE", name)).status, 204);
    this.#bodies.set(name, null);
  }

  async assertReads(machine) {
    const entries = [...this.#bodies];
    await forEachNumber(entries.length, async (number) => {
      const [name, body] = entries[number];
      const { status, bytes } = await machine.object("GET", name);
      assert.equal(status, body ? 200 : 404, `${name} at ${machine.name}`);
      assert(!body || bytes.equals(body), `the body of ${name} at ${machine.name}`);
    });
    const listed = (await machine.list("b")).map(({ key }) => `b/${key}`);
    assert.deepEqual(listed, entries.flatMap(([name, body]) => (body ? [name] : [])).sort());
  }
}

const findings = async (machine, code) => (await machine.cli.status()).findings.filter((finding) => finding.code === code);

describe("index-dir", { concurrency: true }, () => {
  test("an encrypted cluster", async (t) => {
    const scope = Scope.of(t);
    writeKeys(scope, secret());
    const cluster = await Cluster.start(scope, 3, KEY);
    const [first, second, third] = cluster.machines;
    await plant(first);
    await cluster.write(first, "before");

    await t.test("exports each bucket metric once for both disks", async () => {
      const ofBucket = async (name) => (await first.samples(name)).filter((line) => line.includes(`bucket="${BUCKET}"`));
      await until("the bucket is counted", async () => (await ofBucket("bucket_objects")).some((line) => line.endsWith(" 4")));
      for (const name of ["bucket_objects", "bucket_bytes", "bucket_upload_bytes", "bucket_charged_bytes"]) {
        const lines = await ofBucket(name);
        assert.equal(lines.length, 1, `${name}: ${lines}`);
        assert.match(lines[0], /\{node="\w+",/);
      }
      assert.equal((await first.samples("disk_free_bytes")).length, 2);
    });

    await t.test("gains it machine by machine, and its indexes stay encrypted", async () => {
      for (const machine of cluster.machines) {
        await machine.markSsd();
        await cluster.restart(machine, { usesSsd: true });
        assert.deepEqual(readable(machine.ssd), []);
        await cluster.write(machine, `out-${machine.name}`);
      }
      await cluster.assertReads(first);
      await assertPlanted(first);
    });

    await t.test("refuses to go down to one replica", async () => {
      assertFails(await first.cli.attempt("cluster", "apply", "--replication=1"), /would lose acknowledged writes.*without index-dir/, 2);
      assert.equal((await first.cli.status()).replication, 3);
    });

    await t.test("loses no acknowledged write with one machine's indexes", async () => {
      // Only the first two machines get these. The first has some in its indexes, and the others only in its WAL.
      await third.stop();
      await cluster.write(first, "checkpointed");
      await cluster.remove(first, "b/before/1");
      await first.stop();
      await first.start();
      await cluster.write(first, "logged");
      await cluster.remove(first, "b/before/2");
      await first.stop("SIGKILL");
      wipe(first.ssd);

      await first.assertRefusesToStart(new RegExp(`has no marker: mount its device.*holdfast disk add ${first.ssd}`));
      assert.deepEqual(readdirSync(first.ssd), []);
      await first.markSsd();
      await Promise.all([first.start(), third.start()]);
      await cluster.untilHealthy();
      assert.match(first.program.stderr, /will be repaired from other replicas/);
      first.assertIndexesPlaced();
      // A quorum read would hide records that the rebuild has missed.
      const records = (await first.samples("held_records")).reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
      assert(records >= (await first.list("b")).length, `it has only ${records} records`);

      await second.stop();
      await cluster.assertReads(first);
      await assertPlanted(first);
      await second.start();
      await cluster.untilHealthy();
    });

    await t.test("`folder encrypt` refuses a folder without its index", async () => {
      await second.stop();
      assertFails(await attempt(scope, binary, "folder", "encrypt", second.disks[0], "copy", KEY), /start the node once without that setting/);
      assert(!existsSync(join(scope.folder, "copy")));
      await second.start();
      await cluster.untilHealthy();
    });

    await t.test("rebuilds an index that is deleted under its running node", async () => {
      rmSync(join(third.ssd, dirname(indexFiles(third.ssd)[0])), { recursive: true });
      await until("the node has a new index", () => readdirSync(third.ssd).filter((name) => existsSync(join(third.ssd, name, "heads.redb"))).length === 2);
      await cluster.untilHealthy();
      await cluster.assertReads(third);
    });

    await t.test("counts a machine as full while its index-dir is", async () => {
      takeLastByte(join(third.ssd, "other"));
      await cluster.write(first, "full");
      const isFull = ({ severity, problem }) => severity === "critical" && problem.includes(third.name) && problem.includes("index-dir");
      await until("both of its nodes are full", async () => (await findings(first, "space")).filter(isFull).length === 2);
      rmSync(join(third.ssd, "other"));
      await until("no node is full", async () => (await first.cli.status()).nodes.every((node) => !node.full));
      await cluster.untilHealthy();
    });

    await t.test("reports two machines whose indexes are on one device", async () => {
      assert.deepEqual(await findings(first, "index-shared"), []);
      const own = second.ssd;
      second.ssd = join(first.ssd, "second");
      mkdirSync(second.ssd);
      await second.markSsd();
      await cluster.restart(second, { usesSsd: true });
      assert.deepEqual(indexFiles(own), []);
      // A node caches its peers' reports for a moment.
      await until("the finding appears", async () => (await findings(first, "index-shared")).some(({ severity }) => severity === "critical"));
    });

    await t.test("rebuilds in the data folders if the device is gone for good", async () => {
      await third.stop("SIGKILL");
      wipe(third.ssd);
      third.usesSsd = false;
      await third.assertRefusesToStart(/If the index is lost, delete the file index-dir in the data directory/);
      for (const disk of third.disks) rmSync(join(disk, "index-dir"));
      await third.start();
      await cluster.untilHealthy();
      third.assertIndexesPlaced();
      await cluster.assertReads(third);
    });

    await t.test("loses it machine by machine", async () => {
      for (const machine of [second, first]) {
        await cluster.restart(machine, { usesSsd: false });
        assert.doesNotMatch(machine.program.stderr, /will be repaired from other replicas/);
      }
      await cluster.assertReads(third);
      await assertPlanted(third);
    });
  });

  test("two machines with three replicas refuse it, and serve again without it", async (t) => {
    const cluster = await Cluster.start(Scope.of(t), 2, "--bootstrap-nodes=4");
    const [first] = cluster.machines;
    await cluster.write(first, "before");
    await first.stop();
    await first.markSsd();
    first.usesSsd = true;
    await first.assertRefusesToStart(/would hold the indexes of a write quorum of \d+ partitions.*Start without index-dir/);

    // The peers have seen the refused start, and must accept the next one.
    first.usesSsd = false;
    await first.start();
    await cluster.untilHealthy();
    first.assertIndexesPlaced();
    await cluster.assertReads(first);
  });

  test("settings that cannot be safe are refused before anything is written", async (t) => {
    const scope = Scope.of(t);
    const addresses = [`--client-listen=127.0.0.1:${await freePort()}`, `--peer-listen=127.0.0.1:${await freePort()}`];
    for (const [flags, reason] of [
      [["--data-dir=a", "--index-dir=ssd"], /needs replicas on other machines/],
      [["--data-dirs=a,b,c", "--index-dir=ssd"], /needs replicas on other machines/],
      [[REGISTRY, "--replication=1", "--data-dir=a", "--index-dir=ssd"], /needs replicas on other machines/],
      [[REGISTRY, "--data-dir=a", "--index-dir=a/index"], /inside a data directory/],
      [[REGISTRY, "--data-dirs=a,b", "--index-dir=b"], /inside a data directory/],
      [[REGISTRY, "--data-dir=a", "--index-dir=ssd"], /has no marker/],
    ]) {
      const program = scope.spawn(flags.join(" "), binary, ["serve", ...addresses, ...flags]);
      assert.notEqual(await within(60_000, program.name, program.exited), 0);
      assert.match(program.stderr, reason, program.name);
      assert.deepEqual(readdirSync(scope.folder), [], program.name);
    }
  });
});
