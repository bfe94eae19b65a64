// A mirror purges a key's history at the target to add it again. An interruption must not leave the target without it.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Scope } from "../harness/scope.mjs";
import { assertFails, MIB } from "../harness/server.mjs";
import { until, within } from "../harness/wait.mjs";
import { overtaken } from "./overtaking.mjs";
import { altered, corrupt, history, Mirror, reversed, setBucket, startSites, versions } from "./sites.mjs";
import { PURGE_OF_OLDEST, stallingAt } from "./stalling.mjs";

const KEY = "kept/key";
/** So many versions take a rebuild far longer than a test takes to notice it. */
const LONG = 150;

/** Two sites that share a history, which exceeds the memory of a spool and has a delete marker. */
async function start(t, moreVersions = 0) {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  const last = randomBytes(MIB + 1);
  await setBucket(a, "kept", "versioning = true");
  await a.put(KEY, randomBytes(9 * MIB));
  await a.object("DELETE", KEY);
  for (let number = 0; number <= moreVersions; number++) await a.put(KEY, `small ${number}`);
  await a.put(KEY, last);
  await mirror.pass();
  return { a, b, mirror, last };
}

/** Each site has given the next version id to another write. */
async function failback(t, moreVersions) {
  const { a, b, mirror } = await start(t, moreVersions);
  await mirror.exits(0, "--promote");
  await a.put(KEY, "never crossed");
  await b.put(KEY, "after the failover");
  return { source: b, target: a, mirror: reversed(a, b), flags: ["--overwrite"] };
}

/** The target cannot read its current version. */
async function repair(t, moreVersions) {
  const { a, b, mirror, last } = await start(t, moreVersions);
  await corrupt(b, [last]);
  assertFails(await b.cli.attempt("get", KEY, "read-back"), /integrity/);
  return { source: a, target: b, mirror, flags: [] };
}

/** A rebuild whose last upload is held up, while the source purges that version. */
async function outdatedRebuild(t) {
  const { source, target, mirror, flags } = await failback(t);
  const name = { Bucket: "kept", Key: "key" };
  const { VersionId } = await source.s3.putObject({ ...name, Body: "purged later ".repeat(200_000) });
  const link = await stallingAt(target, /purged later/);
  const pass = new Mirror(source.scope, source, altered(link.side, { token_file: "a/admin.key" })).spawn(...flags);
  await within(300_000, "the upload is held up", link.stalled);
  await source.s3.deleteObject({ ...name, VersionId });
  return { source, target, mirror, link, pass };
}

/** With the target's own versions, which show any rewrite. */
const listing = (site) => site.cli.run("versions", "list", "-r", "kept/", "--json");

/** Pauses the mirror for each look at the site, and leaves it paused once that has purged several versions of a long history. */
function pauseWhilePurging(pass, { s3 }) {
  return until("the purge begins", async () => {
    pass.kill("SIGSTOP");
    const { Versions = [] } = await s3.listObjectVersions({ Bucket: "kept" });
    if (Versions.length >= LONG) pass.kill("SIGCONT");
    return Versions.length < LONG;
  });
}

const INTERRUPTIONS = {
  "the loss of the source": ({ source }) => source.stop("SIGKILL"),
  SIGTERM: ({ pass }) => pass.kill("SIGTERM"),
  SIGHUP: ({ pass }) => pass.kill("SIGHUP"),
};

describe("a rebuilt history", { concurrency: 2 }, () => {
  for (const prepare of [failback, repair]) {
    for (const [name, interrupt] of Object.entries(INTERRUPTIONS)) {
      test(`survives ${name} in a ${prepare.name}`, async (t) => {
        const { source, target, mirror, flags } = await prepare(t);
        const expected = await history(source, "kept");
        const before = await listing(target);
        // Reading the source takes seconds at this bandwidth, so the interruption would come in time to stop a read after the purge.
        const pass = mirror.spawn(...flags, "--bandwidth=3M");
        await until("the target's history changes", async () => (await listing(target)) !== before);
        await interrupt({ source, pass });
        await within(300_000, pass.name, pass.exited);
        assert.deepEqual(await history(target, "kept"), expected);
      });
    }
  }

  test("survives Ctrl-C, which also ends the program that reads the mirror's output", async (t) => {
    const { source, target, mirror } = await failback(t, LONG);
    const expected = await history(source, "kept");
    const pass = spawn(mirror.binary, ["mirror", ...mirror.flags, "--overwrite"], { cwd: target.scope.folder, stdio: ["ignore", "ignore", "pipe"] });
    const exited = once(pass, "exit");
    target.scope.defer(() => pass.kill("SIGKILL"));
    await pauseWhilePurging(pass, target);
    pass.stderr.destroy();
    pass.kill("SIGINT");
    pass.kill("SIGCONT");
    await within(300_000, "the mirror", exited);
    assert.deepEqual(await history(target, "kept"), expected);
  });

  test("is named by a promotion after a crash, and completed by the next pass within the same limit on deletes", async (t) => {
    const { source, target, mirror } = await failback(t, LONG);
    const flags = ["--overwrite", "--max-deletes=1"];
    const pass = mirror.spawn(...flags);
    await pauseWhilePurging(pass, target);
    pass.kill("SIGKILL");
    await pass.exited;
    const choices = ["--promote", "--held-deletes=drop"];
    assert.match(await mirror.exits(4, ...choices), /a mirror has not finished rebuilding kept\/key.*--accept-loss/);
    assert.doesNotMatch(await mirror.exits(0, ...choices, "--accept-loss", "--dry-run"), /will be refused/);

    await mirror.exits(0, ...flags);
    assert.deepEqual(await history(target, "kept"), await history(source, "kept"));
    assert.doesNotMatch(await mirror.exits(0, "--promote"), /rebuilding/);
  });

  test("survives the two hangups of a closing terminal", async (t) => {
    const { source, target, mirror } = await repair(t, LONG);
    const pass = mirror.spawn();
    await pauseWhilePurging(pass, target);
    pass.kill("SIGHUP");
    pass.kill("SIGCONT");
    await until("it finishes the key", () => /finishing the key/.test(pass.stderr) || pass.status !== undefined);
    pass.kill("SIGHUP");
    await within(300_000, pass.name, pass.exited);
    assert.deepEqual(await history(target, "kept"), await history(source, "kept"));
  });

  test("survives a purge of its interrupted rebuild that arrives after the next pass", async (t) => {
    const { source, target, mirror } = await repair(t);
    const link = await stallingAt(target, PURGE_OF_OLDEST);
    const pass = new Mirror(source.scope, source, link.side).spawn();
    await within(300_000, "a purge is held up", link.complete);
    pass.kill("SIGKILL");
    await mirror.exits(0);
    await within(300_000, "the purge is answered", link.deliver());
    assert.deepEqual(await history(target, "kept"), await history(source, "kept"));
  });

  test("counts towards another mirror's lag until it has ended", async (t) => {
    const { source, target, mirror, link, pass } = await outdatedRebuild(t);
    const follower = await mirror.follow();
    const lag = () => follower.metric("lag_seconds", "kept");
    await follower.until("it has listed the key", () => /^[1-9]\d* keys compared/m.test(follower.stderr));
    assert((await lag()) > 0);

    link.resume();
    await within(300_000, pass.name, pass.exited);
    await follower.until("the lag ends", async () => (await lag()) === 0);
    assert.deepEqual(await history(target, "kept"), await history(source, "kept"));
    await follower.stop();
    assert.doesNotMatch(await mirror.exits(0, "--promote"), /rebuilding/);
  });

  test("ends once another pass has taken it for interrupted, even without the source", async (t) => {
    const { source, target, mirror, link, pass } = await outdatedRebuild(t);
    pass.kill("SIGSTOP");
    await mirror.exits(0);
    const expected = await history(source, "kept");
    await source.stop("SIGKILL");

    link.resume();
    pass.kill("SIGCONT");
    await within(300_000, pass.name, pass.exited);
    assert.deepEqual(await history(target, "kept"), expected);
  });

  test("is completed by a follower although its key keeps changing", async (t) => {
    const { source, mirror, pass } = await outdatedRebuild(t);
    pass.kill("SIGKILL");
    const follower = await mirror.follow();
    let hasCaughtUp = false;
    const writes = (async () => {
      for (let number = 0; number < 20_000 && !hasCaughtUp; number++) {
        await source.s3.putObjectTagging({ Bucket: "kept", Key: "key", Tagging: { TagSet: [{ Key: "number", Value: `${number}` }] } });
      }
    })();
    try {
      await follower.until("it has listed the key", () => /^[1-9]\d* keys compared/m.test(follower.stderr));
      // Its first comparison has waited 12 seconds for a heartbeat.
      await follower.until("the lag no longer counts from its start", async () => (await follower.metric("lag_seconds", "kept")) < 12);
    } finally {
      hasCaughtUp = true;
      await writes;
    }
    await follower.stop();
    assert.doesNotMatch(await mirror.exits(0, "--promote"), /rebuilding/);
  });

  test("is begun although the source keeps replacing the key's null version", async (t) => {
    const { a: target, b: source, mirror } = await start(t);
    await mirror.exits(0, "--promote");
    const setVersioning = (Status) => source.s3.putBucketVersioning({ Bucket: "kept", VersioningConfiguration: { Status } });
    // A purged version has used the number up, and nothing in the target's listing shows that.
    const name = { Bucket: "kept", Key: "key" };
    await target.s3.deleteObject({ ...name, VersionId: (await target.s3.putObject({ ...name, Body: "purged" })).VersionId });
    const { VersionId } = await source.s3.putObject({ ...name, Body: randomBytes(2 * MIB) });
    await setVersioning("Suspended");
    const pass = reversed(target, source).spawn("--overwrite");
    for (let number = 0; number < 20_000 && pass.status === undefined; number++) await source.put(KEY, `null ${number}`);
    await within(300_000, pass.name, pass.exited);
    const { Versions } = await target.s3.listObjectVersions({ Bucket: "kept" });
    assert(Versions.some((version) => version.VersionId === VersionId), pass.stderr);
  });

  for (const [purged, newCount, sharedCount] of [["its newest version", 1, 0], ["recent versions", 5, 0], ["versions that both sites have", 1, 90]]) {
    test(`is begun although the source keeps purging ${purged}`, async (t) => {
      const { source, target, mirror } = await failback(t, sharedCount);
      const name = { Bucket: "kept", Key: "key" };
      const { Versions } = await source.s3.listObjectVersions({ Bucket: "kept" });
      // This writer purges from the oldest end, where the large version is.
      if (sharedCount > 0) await source.s3.deleteObject({ ...name, VersionId: Versions.pop().VersionId });
      const purgeable = Versions.reverse().slice(0, sharedCount).map((version) => version.VersionId);
      const { VersionId } = await source.s3.putObject({ ...name, Body: randomBytes(2 * MIB) });
      const putSmall = async () => purgeable.push((await source.s3.putObject({ ...name, Body: "small" })).VersionId);
      while (purgeable.length < sharedCount + newCount) await putSmall();
      // Reading the history takes seconds, in which the writer purges several versions.
      const pass = mirror.spawn("--overwrite", "--bandwidth=4M");
      const hasCrossed = async () => (await target.s3.listObjectVersions({ Bucket: "kept" })).Versions?.some((it) => it.VersionId === VersionId);
      for (let round = 0; round < 1000 && pass.status === undefined && !(await hasCrossed()); round++) {
        await putSmall();
        await source.s3.deleteObject({ ...name, VersionId: purgeable.shift() });
        await sleep(300);
      }
      await within(300_000, pass.name, pass.exited);
      assert(await hasCrossed(), pass.stderr);
      await mirror.exits(0, "--overwrite");
      assert.deepEqual(await history(target, "kept"), await history(source, "kept"));
    });
  }

  test("is finished without the source before a promotion, even one with --accept-loss", async (t) => {
    const { source, target, mirror } = await repair(t, LONG);
    const expected = await history(source, "kept");
    const pass = mirror.spawn();
    await pauseWhilePurging(pass, target);
    await source.stop("SIGKILL");
    const promotion = mirror.spawn("--promote", "--accept-loss");
    await until("the promotion waits or ends", () => /waiting/.test(promotion.stderr) || promotion.status !== undefined);
    pass.kill("SIGCONT");
    assert.equal(await within(300_000, promotion.name, promotion.exited), 0);
    assert.deepEqual(await history(target, "kept"), expected);
  });

  test("is listed by the failback after a promotion with --accept-loss", async (t) => {
    const { source, target, mirror } = await repair(t, LONG);
    const pass = mirror.spawn();
    await pauseWhilePurging(pass, target);
    pass.kill("SIGKILL");
    await mirror.exits(0, "--promote", "--accept-loss");
    const objects = async (site) => (await site.s3.listObjectVersions({ Bucket: "kept" })).Versions?.length ?? 0;
    const missing = (await objects(source)) - (await objects(target));
    const listed = await reversed(source, target).lines(4);
    assert(missing > 0);
    assert.equal(listed.filter((line) => line.never_crossed && !line.delete_marker).length, missing);
  });

  test("is begun at a site that was promoted a moment ago", async (t) => {
    const { source: b, target: a, mirror: back } = await failback(t);
    for (const flag of ["--overwrite", "--promote"]) await back.exits(0, flag);
    await b.put(KEY, "a stray write");
    await a.put(KEY, "after the failback");
    await new Mirror(a.scope, a, b).exits(0, "--overwrite");
    assert.deepEqual(await history(b, "kept"), await history(a, "kept"));
  });

  test("is not begun at a full target", async (t) => {
    const { target, mirror } = await repair(t);
    const before = await versions(target, "kept");
    await target.stop();
    target.flags.push("--reserve=1000000Gi");
    await target.start();
    assertFails(await target.cli.attempt("get", KEY, "read-back"), /integrity/);
    assert.match(await mirror.exits(1), /kept\/key: .*a disk of the target has no room/);
    assert.deepEqual(await versions(target, "kept"), before);
  });

  test("is not begun between a promotion's check and its fence", async (t) => {
    const { source, target, mirror } = await repair(t);
    await setBucket(source, "other", "public_read = true");
    // Unlike a pass, the service repairs nothing.
    const follower = await mirror.follow();
    await follower.until("the bucket crosses", async () => (await target.cli.run("bucket", "list")).includes("other"));
    await follower.stop();
    const before = await listing(target);
    let overtaking;
    // Once the promotion has closed the bucket, a pass ends before it comes to the key.
    const beforeClosing = { text: /epoch\/kept/, count: 1 };
    const promotion = await overtaken(source, target, beforeClosing, async () => {
      overtaking = await mirror.exits(1);
    });
    await promotion.exits(0, "--promote", "--loosen-settings");
    assert.match(overtaking, /kept\/key: .*a promotion of its bucket has begun/);
    assert.equal(await listing(target), before);
  });

  test("uses none of the limit on deletes if it is killed while it reads the source", async (t) => {
    const { source, target, mirror } = await failback(t);
    const flags = ["--overwrite", "--max-deletes=1"];
    const link = await stallingAt(source, /[0-9a-f]{16}\.0/);
    const pass = reversed(target, link.side).spawn(...flags);
    await within(300_000, "the read of the oldest version is held up", link.stalled);
    pass.kill("SIGKILL");
    await mirror.exits(0, ...flags);
    assert.deepEqual(await history(target, "kept"), await history(source, "kept"));
  });

  test("is not begun, and uses none of the limit on deletes, if its versions cannot be spooled", async (t) => {
    const { target, mirror } = await failback(t);
    const flags = ["--overwrite", "--max-deletes=1"];
    const before = await listing(target);
    const TMPDIR = join(target.scope.folder, "missing");
    const pass = target.scope.spawn("mirror", mirror.binary, ["mirror", ...mirror.flags, ...flags], { TMPDIR });
    assert.equal(await within(300_000, pass.name, pass.exited), 1);
    assert.match(pass.stderr, /kept\/key: cannot keep its versions in a temporary file in .*missing.*Set TMPDIR/);
    assert.equal(await listing(target), before);
    await mirror.exits(0, ...flags);
  });
});
