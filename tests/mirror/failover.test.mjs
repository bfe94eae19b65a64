// Follows docs/disaster-recovery.md, and loses a site under load. tests/kubernetes runs the guide's last section.

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Issuer } from "../harness/issuer.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber, USER_RULES } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { Operator } from "../machines/lab.mjs";
import { guideFor } from "./guide.mjs";
import { createSite, following, history, Mirror, setBucket, startSites, versions } from "./sites.mjs";

/** How long the mirror may take to notice that its source is lost. */
const UNNOTICED_MS_MAX = 3000;

test("the guide fails over with users, keys, links, grants and hooks, and fails back", async (t) => {
  const operator = new Operator(t);
  const [a, b] = [await createSite(operator.scope, "a"), await createSite(operator.scope, "b")];
  const metrics = `127.0.0.1:${await freePort()}`;
  const steps = guideFor({ a: a.url, b: b.url }, metrics);
  const [shareKey, createKey, config, follow] = steps("Set up the second site", "sh", "sh", "toml", "sh");
  await operator.run(shareKey);
  await Promise.all([a.start(), b.start()]);
  await operator.run(createKey);
  writeFileSync(operator.path("dr.toml"), config);

  const events = [];
  const receiver = createServer(async (request, response) => response.end(String(events.push(await text(request))))).listen(0, "127.0.0.1");
  await once(receiver, "listening");
  t.after(() => receiver.close());
  const [issuer, cat] = [new Issuer(), "photos/users/ann/cat"];
  await issuer.register(a.cli);
  await setBucket(a, "photos", `versioning = true\n${USER_RULES}`);
  await setBucket(a, "public", "public_read = true");
  for (const name of [cat, "public/cat"]) await a.put(name, "meow");
  await a.cli.run("hook", "set", "app", "--bucket=photos", `--url=http://127.0.0.1:${receiver.address().port}`);

  /** An access key, a grant and a link that read `cat`. */
  const createAccess = async (name) => {
    const [key, grant, link] = [await a.json("key", "create", name), await a.json("grant", "create", cat, `--user=${name}`), await a.json("share", "create", cat)];
    const reads = (site) => [
      ...[key.token, `hfa_photos_${grant.id}_${issuer.token(name)}`].map((token) => site.object("GET", cat, { token })),
      site.request("GET", link.url.replace(a.url, ""), { token: null }),
    ];
    return {
      worksAt: async (site) => (await Promise.all(reads(site))).map(({ status }) => status === 200),
      async revokeAt(site) {
        for (const args of [["key", "revoke", name], ["grant", "revoke", "photos", grant.id], ["share", "revoke", "photos", link.id]]) await site.cli.run(...args);
      },
    };
  };
  const [bob, eve] = [await createAccess("bob"), await createAccess("eve")];
  const follower = await following(operator.spawn(`exec ${follow}`), metrics);
  for (const name of [cat, "public/cat"]) await follower.until(`${name} is copied`, async () => (await b.object("GET", name)).status === 200);
  assert.equal((await b.object("GET", "public/cat", { token: null })).status, 401);
  await follower.stop();
  await operator.run(steps("Held deletes", "sh")[0]);
  await new Issuer().register(b.cli);
  await operator.run(steps("Conflicts", "sh")[0]);

  const [lastPass, promote] = steps("Fail over", "sh", "sh", "text");
  await eve.revokeAt(a);
  await operator.run(lastPass);
  for (const name of [cat, "photos/stranded"]) await a.put(name, "lost");
  await until("the first site has sent its events", () => events.length >= 2);
  await a.stop();
  await operator.run(promote.split("\n")[0]);
  assert.match((await b.object("PUT", cat, { body: "early" })).text, /standby/);
  await operator.run(promote);

  assert.deepEqual([await bob.worksAt(b), await eve.worksAt(b)], [[true, true, true], [false, false, false]]);
  assert.equal((await b.object("GET", "public/cat", { token: null })).text, "meow");
  assert.equal((await b.object("GET", cat, { token: issuer.token("bob") })).status, 403);
  for (const name of [cat, "photos/users/ann/promoted"]) await b.put(name, "purr", { authorization: `Bearer ${issuer.token("ann")}` });
  await until("the second site sends events", () => events.some((event) => event.includes("ann/promoted")));
  await bob.revokeAt(b);

  await a.start();
  const [stranded, promoted] = [await versions(a, "photos"), await versions(b, "photos")];
  assert.equal(await operator.spawn(lastPass).exited, 4);
  const [list, discard, moveBack] = steps("Fail back", "sh", "sh", "sh");
  const refused = operator.spawn(list);
  assert.equal(await refused.exited, 4, refused.stderr);
  for (const key of [/stranded/, /ann\/cat/]) assert.match(refused.stdout, key);
  assert.deepEqual(await versions(a, "photos"), stranded);
  await operator.run(discard + moveBack);
  assert.deepEqual(await versions(a, "photos"), promoted);
  assert.deepEqual(await bob.worksAt(a), [false, false, false]);
  await a.put(cat, "home", { authorization: `Bearer ${issuer.token("ann")}` });
  await operator.run(lastPass);
  assert.deepEqual(await history(b, "photos"), await history(a, "photos"));
});

test("a site that is lost under load loses only writes within the reported lag", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  await setBucket(a, "load", "");
  const mirror = new Mirror(scope, a, b);
  // The mirror keeps up with the first 200 writes. The later ones outrun its bandwidth, so that there is a loss to count.
  const follower = await mirror.follow("--bandwidth=200K");
  const body = (key) => `${key}`.padEnd(key < 200 ? 100 : 20_000);
  const acknowledged = [];
  let isLost = false;
  const write = async (key) => {
    if (isLost) return;
    await a.put(`load/${key}`, body(key)).then(() => acknowledged.push({ key, atMs: performance.now() }), (error) => assert(isLost, error));
    await sleep(50);
  };
  const load = forEachNumber(3000, write, 2);
  const horizonMs = async () => performance.now() - 1000 * (await follower.metric("lag_seconds", "load"));
  await follower.until("the lag covers some writes, and leaves out many", async () => {
    const atMs = await horizonMs();
    return acknowledged[200]?.atMs < atMs && acknowledged.at(-200)?.atMs > atMs;
  });
  isLost = true;
  await a.stop("SIGKILL");
  await load;
  // The guide promises the lag only after this time. Until then it counts from a change's report, which follows the acknowledgement.
  await sleep(UNNOTICED_MS_MAX + 100);
  const safeUntilMs = await horizonMs();
  await mirror.exits(0, "--promote");

  const kept = (await b.list("load")).map(({ key }) => Number(key));
  for (const key of kept) assert.equal((await b.object("GET", `load/${key}`)).text, body(key));
  const lost = acknowledged.filter(({ key }) => !kept.includes(key));
  const atRisk = acknowledged.filter(({ atMs }) => atMs >= safeUntilMs);
  t.diagnostic(`${acknowledged.length} writes acknowledged, ${atRisk.length} within the lag, ${lost.length} lost`);
  assert(lost.length > 0 && atRisk.length < acknowledged.length);
  assert.deepEqual(lost.filter((write) => !atRisk.includes(write)), [], `safe until ${safeUntilMs}`);

  await b.put("load/0", "promoted");
  const promoted = await b.list("load");
  await a.start();
  assert.equal(await follower.ended(), 4);
  assert.deepEqual(await b.list("load"), promoted);
});
