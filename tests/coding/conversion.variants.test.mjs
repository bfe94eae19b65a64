// A running cluster turns coding on, changes its code and turns it off, while it takes writes and its nodes are killed.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { assertPlanted, convert, plant, readable, secret, writeKeys } from "../encryption/folders.mjs";
import { Scope } from "../harness/scope.mjs";
import { MIB, startServers } from "../harness/server.mjs";
import { codingFlags, destroy, shardsOf, startCoded, untilFiles, untilHealthy, Written } from "./cluster.mjs";

test("a cluster converts in both directions over kills", async (t) => {
  // A file that a kill has left without a record stays for as long as an abandoned upload.
  const servers = await startServers(Scope.of(t), 6, { flags: ["--registry-dir=registry", "--upload-expiry-s=20"] });
  const [server] = servers;
  const written = new Written();
  await written.add(server, "replicated", 20);
  const plan = await server.json("cluster", "plan", "--coding=4+2");
  assert(Math.abs(plan.coding.bytes_before / written.bytes - 3) < 0.1, JSON.stringify(plan.coding));
  assert(Math.abs(plan.coding.bytes_after / written.bytes - 1.5) < 0.1, JSON.stringify(plan.coding));
  assert.deepEqual([plan.coding.before.serves_without_disks, plan.coding.after.serves_without_disks], [1, 2]);
  assert.equal((await server.cli.status()).coding.code, null);

  for (const code of ["4+2", "3+2", "off"]) {
    await server.cli.run("cluster", "apply", ...codingFlags(code));
    for (const [round, victim] of servers.slice(1, 4).entries()) {
      await sleep(700 * round);
      await victim.stop("SIGKILL");
      await written.add(server, `${code}-${round}`, 2);
      await victim.start();
    }
    await written.assertReadable(server, `while converting to ${code}`);
    await untilHealthy(servers, "--rebalanced");
    assert.equal((await server.cli.status()).coding.unconverted, 0);
    const objects = written.bodies.size;
    await untilFiles(servers, code === "off" ? { copies: 3 * objects } : { shards: shardsOf(code) * objects });
    await written.assertReadable(servers[5], `with ${code}`);
  }
  await destroy(servers[5]);
  await written.assertReadable(server, "without a disk");
});

test("a conversion under overwrites reports no corruption", async (t) => {
  const servers = await startCoded(Scope.of(t), "2+1");
  const written = new Written();
  let isConverting = true;
  async function overwrite(server, number) {
    for (let round = 0; isConverting && round < 1500; round++) {
      await written.put(server, `b/${number}-${round % 20}`, MIB + 1);
      await sleep(200);
    }
  }
  const writers = Promise.all(servers.map(overwrite));
  for (const code of ["off", "2+1", "off"]) {
    await sleep(2000);
    await servers[0].cli.run("cluster", "apply", ...codingFlags(code));
    await untilHealthy(servers, "--rebalanced");
  }
  isConverting = false;
  await writers;
  for (const server of servers) {
    assert.equal(await server.metric("store_integrity_errors_total"), 0, `${server.name}: ${server.program.stderr.match(/.*corrupt.*/g)}`);
  }
  await written.assertReadable(servers[0], "after the conversions");
});

test("`folder encrypt` converts a disk's shards", async (t) => {
  const scope = Scope.of(t);
  writeKeys(scope, secret());
  const servers = await startCoded(scope, "2+1");
  const [converted, other, lost] = servers;
  await plant(other);
  await converted.stop();
  await convert(converted);
  assert.deepEqual(readable(converted.folder), []);
  await converted.start();
  await untilHealthy(servers);
  await destroy(lost);
  await assertPlanted(other);
});
