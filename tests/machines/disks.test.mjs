// Several disks in one process, each a file system of its own.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";

import { snippets } from "../docs/markdown.mjs";
import { until, untilServing } from "../harness/wait.mjs";
import { takeLastByte } from "../operations/small-disk.mjs";
import { enterLab, Operator } from "./lab.mjs";
import { Load } from "./load.mjs";

enterLab();

const URL = "http://127.0.0.1:7070";
const QUICK = "--wave=1024 --stop-grace-s=0 --lease-ttl-s=2";
const [SERVE, REMOVE, ADD] = snippets("docs/deployment.md", "Several disks", ["sh", "sh", "sh"]).map((text) => text.replaceAll("/mnt", "/run"));
const mount = (names, size = "256m") => `for name in ${names}; do mkdir -p /run/$name; mount -t tmpfs -o size=${size} none /run/$name; done`;

test("a disk that fills, fails or is not mounted takes only its own node", async (t) => {
  const operator = new Operator(t);
  const serve = `exec ${SERVE.trim()} ${QUICK}`;
  await operator.assertRefused(serve, /\/run\/a and \/run\/b are on one device.*--allow-shared-device/);
  await operator.assertRefused("exec holdfast serve --data-dirs /not-mounted", /root file system/);
  assert.equal(await operator.run("test ! -e /run/a; ls"), "bin\n");
  await operator.run(mount("a b c"));
  const first = operator.spawn(serve);
  const healthy = () => operator.run("holdfast cluster wait --nodes 3 --timeout 2m");
  const untilStatus = (isSo) => until(`the status has ${isSo}`, async () => isSo(await operator.status()));
  await healthy();
  await untilStatus(({ partitions_at_risk: { disk, machine } }) => disk === 0 && machine === 1024);
  const load = new Load(operator.scope, [URL, URL]);
  const metrics = (await load.send("GET", `${URL}/metrics`)).text;
  assert.equal(metrics.match(/^holdfast_store_commits_total\{node="\w+"\}/gm).length, 3);
  assert.equal(metrics.match(/^# TYPE holdfast_partitions /gm).length, 1);
  const classic = metrics.replace(/^(# TYPE \w+) info$/gm, "$1 gauge");
  assert.doesNotMatch(spawnSync("promtool", ["check", "metrics"], { input: classic, encoding: "utf8" }).stderr, /parsing error/);

  takeLastByte("/run/a/other");
  await untilStatus(({ nodes, partitions_at_risk: { disk } }) => nodes.some((node) => node.full) && disk === 1024);
  await load.goesOn();
  await operator.run("rm /run/a/other");
  await healthy();

  await operator.run(REMOVE);
  await untilStatus(({ disks }) => disks["/run/b"]);
  await until("the disk is released", () => spawnSync("umount", ["/run/b"]).status === 0);
  await load.goesOn();
  await operator.assertRefused("holdfast disk add /run/b", /is not a mount point/);
  await operator.run(`${mount("b")}\n${ADD}`);

  await operator.run("rm -r /run/c/wal");
  await untilStatus(({ disks, partitions }) => disks["/run/c"] && partitions.degraded === 1024);
  await load.goesOn();
  await operator.run("umount --lazy /run/c");
  first.kill("SIGTERM");
  assert.equal(await first.exited, 0);
  await untilServing(operator.spawn(serve), `${URL}/readyz`);
  await untilStatus(({ warnings }) => /\/run\/c .* no marker.*disk add/.test(warnings));
  assert.equal(await operator.run("ls /run/c"), "");
  await operator.run(`${mount("c")}; holdfast disk add /run/c`);
  await healthy();
  await load.verify(URL);
});

test("a dead disk's replicas do not overfill its sibling", async (t) => {
  const operator = new Operator(t);
  await operator.run(mount("a0 b0 a1 b1 a2 b2"));
  for (const at of [0, 1, 2]) {
    const addresses = `--client-listen=127.0.0.${at + 1}:7070 --peer-listen=127.0.0.${at + 1}:7071`;
    operator.spawn(`exec holdfast serve --registry-dir=registry --data-dirs=/run/a${at},/run/b${at} --state-dir=${at} ${addresses} --reserve=1Mi --out-after-s=10 ${QUICK}`);
  }
  await operator.run("holdfast cluster wait --nodes 6 --timeout 2m; mkdir files; head -c 80M /dev/urandom | split -b 500k - files/; holdfast put -r files b/");
  assert.equal((await operator.status()).partitions_at_risk.zone, 0);
  takeLastByte("/run/a2/other");
  await operator.run("truncate -s -10M /run/a2/other");
  await until("a drain is refused", async () => /would fill node/.test(await operator.run("holdfast cluster drain 127.0.0.3:/run/b2 --dry-run 2>&1 || true")));
  await operator.run("holdfast disk remove /run/b2");
  const untilWarned = (text) => until(`a warning says ${text}`, async () => text.test((await operator.status()).warnings));
  await untilWarned(/zone 127.0.0.3 has lost needs \d+ MiB/);
  await operator.run("sleep 15");
  assert.deepEqual((await operator.status()).nodes.map((node) => node.replica_of), Array(6).fill(512));
  await operator.run("rm /run/a2/other");
  await untilWarned(/zone 127.0.0.3 holds much more/);
});

test("a new node learns the address of a member that was gone before it", async (t) => {
  const operator = new Operator(t);
  const serve = (at) => operator.spawn(`exec holdfast serve --registry-dir=registry --data-dir=${at} --zone=z${at} --client-listen=127.0.0.${at}:7070 --peer-listen=127.0.0.${at}:7071 --join-delay-s=600 ${QUICK}`);
  const [, , third] = [1, 2, 3].map(serve);
  await operator.run("holdfast cluster wait --nodes 3 --timeout 2m");
  third.kill("SIGTERM");
  await third.exited;
  await untilServing(serve(4), "http://127.0.0.4:7070/readyz");
  operator.prelude = "export HOLDFAST_ENDPOINT=http://127.0.0.4:7070 HOLDFAST_ENDPOINTS_ONLY=true";
  await until("it names that machine", async () => (await operator.status()).nodes.some((node) => node.machine === "127.0.0.3"));
});
