// Deploys and drops on a real disk that is full.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";

import { Link } from "../harness/link.mjs";
import { MIB } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { assertDiskFull, startOnSmallDisk, tryPut } from "../operations/full-node.mjs";
import { enterMountNamespace } from "../operations/small-disk.mjs";
import { assertServes, build, deploy, pageOf, release, storedReleases } from "./sites.mjs";

enterMountNamespace();

const pictures = (count) => Object.fromEntries(Array.from({ length: count }, (_, number) => [`${number}.jpg`, randomBytes(MIB / 2)]));

/** Puts other objects until the disk refuses even the smallest. */
async function fillRest(node) {
  for (let number = 0; number < 2000; number++) {
    if ((await tryPut(node, number)).status === 507) break;
  }
  assertDiskFull(await node.object("PUT", "b/small", { body: "a" }));
}

for (const caller of ["an admin key", "a key for the bucket"]) {
  test(`the next deploy, with ${caller}, cleans up after a killed one that filled the disk`, async (t) => {
    const { server: node } = await startOnSmallDisk(t);
    const { scope } = node;
    await deploy(node, release(1));
    const cli = caller === "an admin key" ? node.cli : await node.cliOf((await node.json("key", "create", "ci", "--bucket=www")).token);

    // The link stalls before the disk is full, because a deploy that is refused space cleans up by itself.
    const link = await Link.open(scope, node.port);
    link.up.bitsPerSecond = 100e6;
    const folder = build(scope, { ...release(2), ...pictures(240) });
    const killed = scope.spawn("deploy", binary, ["site", "deploy", folder, "www", `--endpoint=${link.url}`, "--endpoints-only", node.secrets.cliFlag]);
    await link.up.after(50 * MIB);
    killed.kill("SIGKILL");
    assert.equal(await killed.exited, "SIGKILL", killed.stderr);
    link.disconnect();
    await fillRest(node);
    assert.equal((await storedReleases(node)).length, 2);
    await assertServes(node, "/", 200, pageOf(1));

    const next = await cli.attempt("site", "deploy", build(scope, { ...release(3), ...pictures(10) }), "www");
    assert.equal(next.status, 0, next.stderr);
    assert.match(next.stderr, /deleted the files of an unfinished deploy/);
    await assertServes(node, "/", 200, pageOf(3));
    assert.equal((await storedReleases(node)).length, 2);
    await cli.run("site", "rollback", "www");
    await assertServes(node, "/", 200, pageOf(1));
  });
}

test("site drop frees a full disk, as a refused deploy advises", async (t) => {
  const { server: node } = await startOnSmallDisk(t);
  await deploy(node, { ...release(1), ...pictures(100) });
  await deploy(node, release(2));
  await fillRest(node);
  const refused = await node.cli.attempt("site", "deploy", build(node.scope, release(3)), "www");
  assert.match(refused.stderr, /holdfast site drop/);
  assert.equal(refused.status, 1);
  assert.equal((await storedReleases(node)).length, 2);

  await node.cli.run("site", "drop", "www", "1");
  assert.deepEqual((await node.json("site", "list", "www")).map(({ release }) => release), [2]);
  assert.equal((await storedReleases(node)).length, 1);
  await assertServes(node, "/", 200, pageOf(2));
  await until("puts work again", async () => (await tryPut(node, 0)).status === 200);
  await deploy(node, release(3));
  await assertServes(node, "/", 200, pageOf(3));
});
