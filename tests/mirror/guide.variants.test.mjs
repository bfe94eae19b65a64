// Follows docs/disaster-recovery.md with three nodes at each site under writes, and through both ways out of a rollback.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { test } from "node:test";

import { createSecrets } from "../harness/cluster.mjs";
import { freePort } from "../harness/ports.mjs";
import { assertFails, Server, startAll } from "../harness/server.mjs";
import { Operator } from "../machines/lab.mjs";
import { guideFor } from "./guide.mjs";
import { anonymousStatus, following, setBucket, snapshot, versions } from "./sites.mjs";
import { BUCKETS, contents, Writers } from "./writers.mjs";

test("three nodes per site fail over and back, and lose only listed writes from within the lag", async (t) => {
  const { operator, a, b, steps, startService } = await setUp(t, 3);
  for (const [bucket, settings] of Object.entries(BUCKETS)) await setBucket(a[0], bucket, settings);
  const { token } = await a[0].json("key", "create", "app");
  const write = (nodes, label) => {
    const writers = new Writers(nodes, token, label);
    operator.scope.defer(() => writers.stop());
    return writers;
  };

  const service = await startService();
  const first = write(a, "first");
  await first.untilMore(300);
  await untilCaughtUp(service);
  // The mirror stalls just before the disaster, so that there is a loss to account for.
  service.kill("SIGSTOP");
  await first.untilMore(60);
  await Promise.all([first.stop(), ...a.map((node) => node.stop("SIGKILL"))]);
  service.kill("SIGCONT");

  // The scrape can overtake the news of the closed connections. A mirror that has noticed an outage reports at least 3 s.
  await service.until("the mirror has noticed the outage", async () => performance.now() - (await horizonOf(service)) >= 3000);
  const horizonMs = await horizonOf(service);
  await service.stop();
  const [lastPass, promote] = steps("Fail over", "sh", "sh", "text");
  await operator.run(promote);
  const promoted = await contents(b[0]);
  const crossedVersions = await versions(b[0], "versioned");
  first.assertKept({ before: new Map(), after: promoted, horizonMs });
  const second = write(b, "second");
  await second.untilMore(200);

  await startAll(a);
  const stranded = await contents(a[0]);
  first.assertKept({ before: new Map(), after: stranded });
  const [list, discard, moveBack] = steps("Fail back", "sh", "sh", "sh");
  const refused = operator.spawn(list);
  assert.equal(await refused.exited, 4, refused.stderr);
  const listed = new Set(refused.stdout.match(/(plain|versioned)\/\S+/g));
  const lost = [...stranded.keys()].filter((name) => stranded.get(name) !== promoted.get(name));
  const atRisk = first.writes.filter(({ acknowledgedMs = Infinity }) => acknowledgedMs >= horizonMs).map(({ name }) => name);
  t.diagnostic(`${first.writes.length} writes, ${atRisk.length} within the lag; ${lost.length} objects lost, ${listed.size} listed`);
  assert(lost.length > 0);
  assert.deepEqual(lost.filter((name) => !listed.has(name)), [], "lost, but not listed");
  await t.test("the failback lists no write that had crossed", () => assert.deepEqual([...listed].filter((name) => !atRisk.includes(name)), []));
  assert.deepEqual(await contents(a[1]), stranded);

  const takeover = operator.spawn(discard);
  if ((await takeover.exited) !== 0) assertFails(takeover, /the source is changing/);
  await second.untilMore(60);
  await second.stop();
  await operator.run(moveBack);
  const returned = await contents(a[2]);
  second.assertKept({ before: promoted, after: returned });

  const resumed = await startService();
  const third = write(a, "third");
  await third.untilMore(100);
  await third.stop();
  await untilCaughtUp(resumed);
  for (const node of [a[0], b[1]]) third.assertKept({ before: returned, after: await contents(node) });
  await resumed.stop();
  assert.match(await operator.run(lastPass), /both sides are equal: 0 copied/);
  const history = await versions(a[0], "versioned");
  assert.deepEqual(await versions(b[0], "versioned"), history);
  const countBodies = (all) => all.filter(({ size }) => size > 0).length;
  const laterPuts = [...second.writes, ...third.writes].filter(({ name, body }) => body && name.startsWith("versioned/"));
  assert.equal(countBodies(history), countBodies(crossedVersions) + laterPuts.length);
});

for (const choice of ["newer", "older"]) {
  test(`after the first site went back in time, both sites end with the ${choice} state`, async (t) => {
    const { operator, a: [a], b: [b], steps } = await setUp(t, 1);
    const [pass, discardNewer] = steps("The first site went back in time", "sh", "sh");
    await setBucket(a, "docs", "public_read = true");
    await a.put("docs/file", "older");
    await operator.run(pass);
    const rollBack = await snapshot(a);
    await setBucket(a, "docs", "");
    await a.put("docs/file", "newer");
    await operator.run(pass);
    await rollBack();
    await operator.assertRefused(pass, /went back in time/);

    const [, promote] = steps("Fail over", "sh", "sh", "text");
    if (choice === "newer") {
      const [list, discard, moveBack] = steps("Fail back", "sh", "sh", "sh");
      await operator.run(promote);
      assert.equal(await operator.spawn(list).exited, 4);
      await operator.assertRefused(discard, /--prefer/);
      await operator.run(discard.replaceAll("--overwrite", "--overwrite --prefer source") + moveBack);
    } else {
      await operator.run(discardNewer);
    }
    assert.match(await operator.run(pass), /both sides are equal/);
    await operator.run(promote);
    for (const site of [a, b]) {
      assert.equal((await site.object("GET", "docs/file")).text, choice);
      assert.equal(await anonymousStatus(site, "docs/file"), choice === "older" ? 200 : 401);
    }
  });
}

test("the first site's data key reaches the secrets file of each machine", async (t) => {
  const operator = new Operator(t);
  for (const site of ["a", "b"]) await operator.run(`holdfast init ${site} --host 127.0.0.1,127.0.0.2,127.0.0.3`);
  const [shareKey] = guideFor({})("Set up the second site", "sh", "sh", "toml", "sh");
  await operator.run(shareKey);
  const dataKey = await operator.run("grep ^data-key a/secrets.toml");
  assert.equal(await operator.run("grep -rh ^data-key b"), dataKey.repeat(4));
});

/** Follows "Set up the second site", up to the start of the service. */
async function setUp(t, nodeCount) {
  const operator = new Operator(t);
  const a = await createNodes(operator.scope, "a", nodeCount);
  const b = await createNodes(operator.scope, "b", nodeCount);
  const metrics = `127.0.0.1:${await freePort()}`;
  const urlsOf = (nodes) => nodes.map(({ url }) => url).join(",");
  const steps = guideFor({ a: urlsOf(a), b: urlsOf(b) }, metrics);
  const [shareKey, createKey, config, follow] = steps("Set up the second site", "sh", "sh", "toml", "sh");
  await operator.run(shareKey);
  await Promise.all([a, b].map(startAll));
  await operator.run(createKey);
  writeFileSync(operator.path("dr.toml"), config);
  return { operator, a, b, steps, startService: () => following(operator.spawn(`exec ${follow}`), metrics) };
}

async function createNodes(scope, site, count) {
  const secrets = await createSecrets(scope, site);
  const flags = ["--stop-grace-s=0"];
  if (count > 1) flags.push(`--registry-dir=${site}-registry`, `--bootstrap-nodes=${count}`, "--join-delay-s=1", "--wave=1024");
  const nodes = [];
  for (let number = 1; number <= count; number++) nodes.push(await Server.create(scope, `${site}-${number}`, { secrets, flags }));
  return nodes;
}

/** By the reported lag, each write that was acknowledged before this time has crossed. */
async function horizonOf(service) {
  const nowMs = performance.now();
  const lags = await Promise.all(Object.keys(BUCKETS).map((bucket) => service.metric("lag_seconds", bucket)));
  return nowMs - 1000 * Math.max(...lags);
}

function untilCaughtUp(service) {
  const nowMs = performance.now();
  return service.until("the writes so far have crossed", async () => (await horizonOf(service)) > nowMs);
}
