// A promotion that applies held deletes serves nothing that the source had deleted or replaced before them, and deletes nothing
// that the source has again.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { globSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { forEachNumber, MIB } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { startSides } from "./minio-sides.mjs";
import { startProxy } from "./s3-store.mjs";
import { anonymousStatus, corrupt, keysOf, Mirror, reversed, setBucket, startSites } from "./sites.mjs";

const KEY = "docs/report";
const NAME = { Bucket: "docs", Key: "report" };
const PRIVATE = "versioning = true";
const PUBLIC = "versioning = true\npublic_read = true";
const APPLY = ["--promote", "--held-deletes=apply"];

const objectIds = async ({ s3 }) => (await s3.listObjectVersions({ Bucket: "docs" })).Versions.map((version) => version.VersionId);

test("a delete marker that waits behind a held delete", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  await setBucket(a, "docs", PRIVATE);
  const secret = await a.s3.putObject({ ...NAME, Body: "secret" });
  await mirror.pass();
  await mirror.exits(0, "--promote");
  await a.put(KEY, "never crossed");
  await b.object("DELETE", KEY);
  await setBucket(b, "docs", PUBLIC);
  const back = reversed(a, b);
  assert.equal((await back.pass(1, "--overwrite", "--max-deletes=0")).held_deletes, 1);

  assert.match(await back.exits(4, ...APPLY), /--loosen-settings/);
  for (const flags of [["--dry-run"], []]) {
    assert.match(await back.exits(0, ...APPLY, "--loosen-settings", ...flags), /docs\/report gets a delete marker/);
  }
  assert.equal(await anonymousStatus(a, KEY), 404);
  assert.deepEqual(await objectIds(a), [secret.VersionId]);
  await a.put(KEY, "after the promotion");
  assert.equal(await anonymousStatus(a, KEY), 200);
});

test("a newer write that waits behind the held delete of the current version", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  await a.put(KEY, "null");
  await setBucket(a, "docs", PRIVATE);
  const secret = await a.s3.putObject({ ...NAME, Body: "secret" });
  const { VersionId } = await a.s3.putObject({ ...NAME, Body: "redacted" });
  await setBucket(a, "docs", PUBLIC);
  await a.s3.putBucketVersioning({ Bucket: "docs", VersioningConfiguration: { Status: "Suspended" } });
  await mirror.pass();
  await a.put(KEY, "redacted again");
  await a.s3.deleteObject({ ...NAME, VersionId });
  await mirror.exits(1, "--max-deletes=0");

  await mirror.exits(0, ...APPLY);
  assert.equal(await anonymousStatus(b, KEY), 404);
  assert.deepEqual(await objectIds(b), [secret.VersionId]);
});

test("a held delete outlasts the comparisons that fail for its key", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  await setBucket(a, "docs", PRIVATE);
  const harmless = await a.s3.putObject({ ...NAME, Body: "harmless" });
  const { VersionId } = await a.s3.putObject({ ...NAME, Body: "secret" });
  await mirror.pass();
  await a.s3.deleteObject({ ...NAME, VersionId });
  await setBucket(a, "docs", PUBLIC);
  await mirror.exits(1, "--max-deletes=0");

  const body = randomBytes(MIB + 1);
  await a.put(KEY, body);
  await corrupt(a, [body]);
  for (let round = 0; round < 2; round++) assert.equal((await mirror.pass(1, "--max-deletes=0")).failures, 1);

  assert.match(await mirror.exits(4, "--promote"), /has 1 held deletes/);
  await mirror.exits(0, ...APPLY);
  assert.deepEqual(await objectIds(b), [harmless.VersionId]);
});

test("the source's current version is not hidden, although an older one waits to be added below it", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  await setBucket(a, "docs", PRIVATE);
  const { VersionId } = await a.s3.putObject({ ...NAME, Body: "old" });
  await a.put(KEY, "current");
  await mirror.pass();
  await mirror.exits(0, "--promote");
  await a.s3.deleteObject({ ...NAME, VersionId });
  await a.put(KEY, "never crossed");
  const back = reversed(a, b);
  assert.equal((await back.pass(1, "--overwrite", "--max-deletes=0")).held_deletes, 1);

  assert.doesNotMatch(await back.exits(0, ...APPLY), /delete marker/);
  assert.equal((await a.object("GET", KEY)).text, "current");
});

test("an object that was deleted and written again behind a held delete is hidden", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  const setVersioning = (Status) => a.s3.putBucketVersioning({ Bucket: "docs", VersioningConfiguration: { Status } });
  await a.put(KEY, "null");
  await setBucket(a, "docs", PRIVATE);
  const secret = await a.s3.putObject({ ...NAME, Body: "secret" });
  await mirror.pass();
  await setVersioning("Suspended");
  await a.s3.deleteObject(NAME);
  await setVersioning("Enabled");
  await a.put(KEY, "redacted");
  await mirror.exits(1, "--max-deletes=0");

  assert.match(await mirror.exits(0, ...APPLY), /docs\/report gets a delete marker/);
  assert.deepEqual(await keysOf(b, "docs"), []);
  assert.deepEqual(await objectIds(b), [secret.VersionId]);
});

test("a key whose held deletes span two pages is announced once", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  await setBucket(a, "docs", PRIVATE);
  await a.put(KEY, "deleted");
  await mirror.pass();
  await mirror.exits(0, "--promote");
  await forEachNumber(401, () => a.put(KEY, "never crossed"), 1);
  await b.object("DELETE", KEY);
  const back = reversed(a, b);
  await back.exits(1, "--overwrite", "--max-deletes=0");

  assert.equal((await back.exits(0, ...APPLY, "--dry-run")).match(/gets a delete marker/g).length, 1);
});

test("a deleted object that the source has written again is neither deleted nor published unasked", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  await a.put(KEY, "secret");
  await mirror.pass();
  await a.object("DELETE", KEY);
  await setBucket(a, "docs", "public_read = true");
  await mirror.exits(1, "--max-deletes=0");
  const body = randomBytes(MIB + 1);
  await a.put(KEY, body);
  await corrupt(a, [body]);
  assert.equal((await mirror.pass(1)).failures, 1);

  assert.match(await mirror.exits(4, ...APPLY), /docs\/report is outdated.*--loosen-settings/s);
  await mirror.exits(0, ...APPLY, "--loosen-settings");
  assert.equal((await b.object("GET", KEY)).text, "secret");
});

test("a link that is newer than a delete or an overwrite is not turned on unasked", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  for (const key of [KEY, "docs/other"]) await a.put(key, "secret");
  const older = await a.json("share", "create", "docs/other");
  await mirror.pass();
  const body = randomBytes(MIB + 1);
  await a.put(KEY, body);
  const newer = await a.json("share", "create", KEY);
  await corrupt(a, [body]);
  assert.equal((await mirror.pass(1)).failures, 1);

  const refusal = await mirror.exits(4, "--promote");
  assert.match(refusal, /1 share links and grants of bucket docs may be newer than its objects.*--loosen-settings/);
  assert.deepEqual([refusal.includes(older.id), refusal.includes(newer.id)], [false, true]);
  await mirror.exits(0, "--promote", "--loosen-settings");
});

test("a promotion shows the locks that it lifts, and the keys that an interrupted one has hidden", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  await setBucket(a, "docs", `${PRIVATE}\n[lock]`);
  const putAll = (site, body) => forEachNumber(200, (number) => site.put(`docs/${number}`, body));
  await putAll(a, "outdated");
  await mirror.pass();
  await mirror.exits(0, "--promote");
  await putAll(a, "never crossed");
  await a.s3.putObjectLegalHold({ Bucket: "docs", Key: "0", LegalHold: { Status: "ON" } });
  await putAll(b, "current");
  const back = reversed(a, b);
  await back.exits(1, "--overwrite", "--max-deletes=0");
  const preview = await back.lines(0, ...APPLY, "--dry-run");
  assert.deepEqual(preview.filter((line) => line.unlocks).map(({ key }) => key), ["0"]);

  const killed = back.spawn(...APPLY);
  await until("it has added a marker", () => killed.stderr.includes("gets a delete marker"));
  killed.kill("SIGKILL");
  await killed.exited;
  const output = await back.exits(0, "--promote", "--held-deletes=drop");
  const served = await keysOf(a, "docs");
  const keysIn = (pattern) => output.match(pattern) ?? [];
  assert.deepEqual(keysIn(/(?<=docs\/)\d+(?= .*a deleted file returns)/g).sort(), served.sort());
  assert.equal(keysIn(/stays hidden by a delete marker/g).length, 200 - served.length);
});

test("held deletes end when the source's data returns, although one key keeps failing", async (t) => {
  const { store, minio, site, inward } = await startSides(t);
  const mirror = inward("docs");
  const createBucket = () => minio.s3.createBucket({ Bucket: "docs", ObjectLockEnabledForBucket: true });
  await createBucket();
  for (const Key of ["report", "untouched"]) await minio.s3.putObject({ Bucket: "docs", Key, Body: "kept" });
  await mirror.pass();
  await store.restart("empty");
  await createBucket();
  assert.equal((await mirror.pass(1)).held_deletes, 2);

  await store.restart("data");
  await minio.s3.putObject({ ...NAME, Body: randomBytes(MIB) });
  const [part] = globSync(join(store.scope.folder, "data", KEY, "*/part.1"));
  rmSync(part);
  assert.equal((await mirror.pass(1)).failures, 1);

  await mirror.exits(0, ...APPLY);
  assert.deepEqual(await keysOf(site, "docs"), ["report", "untouched"]);
});

/** Holds the deletes of `keys` while MinIO runs on an empty folder, and brings its data back. `faults.choose` then names the proxy's faults. */
async function loseAndReturn(t, keys) {
  const { store, minio, site, inward } = await startSides(t);
  const faults = { choose: () => undefined };
  const mirror = inward("docs", await startProxy(site.scope, minio, (_method, key, query) => faults.choose(key, query)));
  await minio.s3.createBucket({ Bucket: "docs" });
  for (const Key of keys) await minio.s3.putObject({ Bucket: "docs", Key, Body: "kept" });
  await mirror.pass();
  await store.restart("empty");
  await minio.s3.createBucket({ Bucket: "docs" });
  assert.equal((await mirror.pass(1)).held_deletes, keys.length);
  await store.restart("data");
  return { minio, site, mirror, faults };
}

test("a held delete ends although the pass that sees its object again is aborted", async (t) => {
  const { minio, site, mirror, faults } = await loseAndReturn(t, ["report", "second", "third"]);
  await minio.s3.deleteObject({ Bucket: "docs", Key: "third" });
  // The comparison reads its last key again. The listing after that asks whether the source is empty.
  let hasCompared = false;
  faults.choose = (_key, query) => {
    hasCompared ||= query.includes("prefix=third");
    return hasCompared && query.includes("list-type") && !query.includes("prefix=") && "foreign";
  };
  assert.match(await mirror.exits(2), /HTTP 405/);

  await mirror.exits(0, ...APPLY);
  assert.deepEqual(await keysOf(site, "docs"), ["report", "second"]);
});

test("a held delete ends although the source lists its object and refuses to describe it", async (t) => {
  const { site, mirror, faults } = await loseAndReturn(t, ["report"]);
  faults.choose = (key) => key === "report" && "foreign";
  assert.equal((await mirror.pass(1, "--compare-tags")).failures, 1);

  await mirror.exits(0, ...APPLY);
  assert.deepEqual(await keysOf(site, "docs"), ["report"]);
});

for (const isPageLate of [false, true]) {
  test(`a held delete outlasts a pass in which an S3 target refuses to describe its object${isPageLate ? ", and its page arrives late" : ""}`, async (t) => {
    const { minio, site } = await startSides(t);
    let refuse = () => undefined;
    const proxy = await startProxy(site.scope, minio, (method, key) => method === "HEAD" && key === "report" && refuse());
    const mirror = new Mirror(site.scope, site, proxy, "--bucket=docs");
    await minio.s3.createBucket({ Bucket: "docs" });
    for (const key of [KEY, "docs/kept"]) await site.put(key, "x");
    await mirror.pass();
    await site.object("DELETE", KEY);
    assert.equal((await mirror.pass(1, "--max-deletes=0")).held_deletes, 1);

    // A page that is missing at the start of the comparison looks like one that another mirror has reserved.
    const page = { Bucket: "docs", Key: ".holdfast-mirror.held-0" };
    const Body = await (await minio.s3.getObject(page)).Body.transformToString();
    if (isPageLate) await minio.s3.deleteObject(page);
    refuse = async () => {
      if (isPageLate) await minio.s3.putObject({ ...page, Body });
      return "foreign";
    };
    assert.equal((await mirror.pass(1, "--max-deletes=0")).failures, 1);
    refuse = () => undefined;

    assert.match(await mirror.exits(4, "--promote"), /has 1 held deletes/);
  });
}

for (const { circumstance, hasFailure, clock } of [
  { circumstance: "and succeeded" },
  { circumstance: "and failed on a further key", hasFailure: true },
  { circumstance: "by a clock that is behind", clock: ["faketime", "--exclude-monotonic", "-m", "-f", "+300"] },
]) {
  test(`a slow mirror's held delete is not applied after another has seen its object ${circumstance}`, async (t) => {
    const { store, minio, site, inward } = await startSides(t);
    let choose = () => undefined;
    const mirror = inward("docs", await startProxy(site.scope, minio, (_method, key, query) => choose(key, query)));
    await minio.s3.createBucket({ Bucket: "docs" });
    await minio.s3.putObject({ ...NAME, Body: "kept" });
    await mirror.pass();
    await store.restart("empty");
    await minio.s3.createBucket({ Bucket: "docs" });

    // The slow mirror learns that the object is missing only after the source has it again, and another pass has ended.
    const meanwhile = Promise.withResolvers();
    const passMeanwhile = async () => {
      choose = (key) => key === "unreadable" && "foreign";
      await store.restart("data");
      if (hasFailure) await minio.s3.putObject({ Bucket: "docs", Key: "unreadable", Body: "x" });
      assert.equal((await mirror.pass(hasFailure ? 1 : 0)).failures, hasFailure ? 1 : 0);
    };
    choose = (key) => key === "report" && (() => passMeanwhile().then(meanwhile.resolve, meanwhile.reject));
    const [program, ...args] = [...(clock ?? []), mirror.binary, "mirror", ...mirror.flags, "--max-deletes=0"];
    const slow = site.scope.spawn("the slow mirror", program, args);
    assert.equal(await slow.exited, 1, slow.stderr);
    await meanwhile.promise;

    assert.match(await mirror.exits(4, "--promote"), /has 1 held deletes.*--accept-loss/);
    assert.match(await mirror.exits(4, ...APPLY), /docs\/report has an unconfirmed held delete.*run one pass/s);
    assert.deepEqual(await keysOf(site, "docs"), ["report"]);
    await mirror.pass(hasFailure ? 1 : 0);
    await mirror.exits(0, ...APPLY);
    assert.deepEqual(await keysOf(site, "docs"), ["report"]);
  });
}

async function editNote({ s3 }, kind, edit) {
  const name = { Bucket: "docs", Key: `.holdfast-mirror.${kind}` };
  const note = JSON.parse(await (await s3.getObject(name)).Body.transformToString());
  await s3.putObject({ ...name, Body: JSON.stringify(edit(note)) });
}

test("a held delete from before another mirror's horizon needs --accept-loss", async (t) => {
  const { minio, site, outward } = await startSides(t);
  const mirror = outward("docs");
  await minio.s3.createBucket({ Bucket: "docs" });
  for (const key of [KEY, "docs/kept"]) await site.put(key, "x");
  await mirror.pass();
  await site.object("DELETE", KEY);
  await mirror.exits(1, "--max-deletes=0");
  assert.doesNotMatch(await mirror.exits(0, ...APPLY, "--dry-run"), /unconfirmed/);

  // A service that knows nothing of the held delete moves the horizon without a comparison.
  await editNote(minio, "horizon", (horizon) => ({ ...horizon, unix_ms: Date.now() }));

  assert.match(await mirror.exits(4, ...APPLY), /1 held deletes of bucket docs are unconfirmed/);
  const preview = await mirror.lines(0, ...APPLY, "--dry-run");
  assert.deepEqual(preview.filter((line) => line.unconfirmed).map(({ key }) => key), ["report"]);
  await minio.s3.headObject(NAME);
  await mirror.exits(0, ...APPLY, "--accept-loss");
  await assert.rejects(minio.s3.headObject(NAME), { name: "NotFound" });
});

for (const aheadMs of [0, 3_600_000]) {
  test(`a held delete whose page is written after two other passes is saved again${aheadMs ? ", also after a clock was ahead" : ""}`, async (t) => {
    const { minio, site } = await startSides(t);
    let choose = () => undefined;
    const mirror = new Mirror(site.scope, site, await startProxy(site.scope, minio, (method, key) => choose(`${method} ${key}`)), "--bucket=docs");
    await minio.s3.createBucket({ Bucket: "docs" });
    for (const key of [KEY, "docs/kept"]) await site.put(key, "x");
    await mirror.pass();
    await editNote(minio, "holds", (holds) => ({ ...holds, compared_unix_ms: holds.compared_unix_ms + aheadMs }));
    await site.object("DELETE", KEY);

    const meanwhile = Promise.withResolvers();
    const passMeanwhile = async () => {
      choose = (request) => request === "HEAD report" && "foreign";
      for (let round = 0; round < 2; round++) assert.equal((await mirror.pass(1, "--max-deletes=0")).failures, 1);
      choose = () => undefined;
    };
    choose = (request) => request === "PUT .holdfast-mirror.held-0" && passMeanwhile().then(meanwhile.resolve, meanwhile.reject);
    await Promise.all([mirror.pass(1, "--max-deletes=0"), meanwhile.promise]);

    assert.match(await mirror.exits(4, "--promote"), /has 1 held deletes.*are unconfirmed/);
  });
}
