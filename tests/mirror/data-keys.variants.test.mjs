// The source has rotated its data key, and the target lacks the new one.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { assertFails } from "../harness/server.mjs";
import { addUser, mcAdmin, reads } from "./accounts.mjs";
import { altered, anonymousStatus, keysOf, Mirror, reversed, setBucket, startSites } from "./sites.mjs";

const FILE = "docs/file";

/** Two sites after one pass, of which the first has the user `ann`. */
async function start(t) {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  const mirror = new Mirror(scope, a, b);
  await a.put(FILE, "x");
  await addUser(a, "ann");
  await mirror.pass();
  return { a, b, mirror };
}

async function rotateDataKey(a, folder = "a") {
  const path = join(a.scope.folder, folder, "secrets.toml");
  const secrets = readFileSync(path, "utf8");
  const [line, oldKey] = secrets.match(/^data-key = (.*)/m);
  const newKey = `"${randomBytes(32).toString("hex")}"`;
  for (const keys of [[oldKey, newKey], [newKey, oldKey]]) {
    await a.stop();
    writeFileSync(path, secrets.replace(line, `data-key = [${keys}]`));
    await a.start();
  }
}

test("settings that the target cannot use are counted, and the sides are not equal", async (t) => {
  const { a, mirror } = await start(t);
  await rotateDataKey(a);
  const { equal, skipped_settings } = await mirror.pass();
  assert.equal(equal, false);
  assert(skipped_settings > 0);
  assert.match(await mirror.exits(0), new RegExp(`the target cannot use ${skipped_settings} of the source's settings`));
  const follower = await mirror.follow();
  await follower.until("it shows them", async () => (await follower.metric("skipped_settings")) === skipped_settings);
});

for (const side of ["source", "target"]) {
  test(`a user who is disabled under the new key is refused after a promotion with --prefer ${side}`, async (t) => {
    const { a, b, mirror } = await start(t);
    await mirror.exits(0, "--promote");
    await mirror.pass(0, "--overwrite");
    assert.equal(await reads(b, FILE, "ann"), true);
    await rotateDataKey(a);
    await mcAdmin(a, "user disable s ann");

    assert.match(await mirror.exits(4), /conflict.*\(ann\)/);
    await mirror.exits(0, "--promote", `--prefer=${side}`, "--loosen-settings");
    assert.equal(await reads(b, FILE, "ann"), false);
    assert.equal((await b.cli.run("key", "list")).includes(" ann "), side === "target");
  });
}

test("a second failback does not discard a withdrawal, although the first site cannot read the other's merge base", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  const back = reversed(a, b);
  await a.put(FILE, "x");
  await mirror.pass();
  await mirror.exits(0, "--promote");
  for (const flag of ["--overwrite", "--promote"]) await back.exits(0, flag);
  await mirror.pass(0, "--overwrite");
  await rotateDataKey(a);
  // Now each site has a key that the other lacks.
  await rotateDataKey(b, "b");
  await setBucket(a, "docs", "public_read = true");
  await mirror.pass();
  await mirror.exits(0, "--promote", "--loosen-settings");
  await setBucket(b, "docs", "");

  assert.match(await back.exits(4, "--overwrite"), /conflict/);
  await back.exits(0, "--overwrite", "--prefer=source");
  await back.exits(0, "--promote", "--prefer=source", "--loosen-settings");
  assert.equal(await anonymousStatus(a, FILE), 401);
});

/** The CLI reads the site's present admin key, which a rotation replaces. */
const put = (site, name) => site.cli.run("put", name, import.meta.filename);
const MISSED = /the source has removed a data key that the target still accepts/;
const rotation = (folder, ...flags) => ["cluster", "rotate", "secrets", "--yes", `--folder=${folder}`, ...flags];

test("a failback does not revive what a rotation at the promoted site has ended", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  const back = reversed(a, b);
  await a.put(FILE, "x");
  const leaked = await a.json("key", "create", "leaked", "--role=admin");
  await mirror.pass();
  await mirror.exits(0, "--promote");
  await b.cli.run(...rotation("b"));
  await put(b, "docs/newer");
  assert.match(await back.exits(4, "--overwrite"), MISSED);
  assert.deepEqual(await keysOf(a, "docs"), ["file"]);
  await back.exits(0, "--overwrite", "--loosen-settings");
  assert.match(await back.exits(4, "--promote"), /the source has replaced the data key that the target still has/);

  // Without --yes it stops before its last phase, and still accepts the old key.
  assert.equal((await a.cli.attempt("cluster", "rotate", "secrets", "--folder=a", "--data-key-of=b")).status, 4);
  assert.match(await back.exits(4), MISSED);
  await back.exits(4, "--promote");

  await a.cli.run(...rotation("a"));
  await back.exits(0);
  await back.exits(0, "--promote");
  assert.equal((await a.object("GET", FILE, { token: leaked.token })).status, 401);
});

test("a site that has missed two rotations catches up before the failback, and the other cannot go back", async (t) => {
  const { a, b, mirror } = await start(t);
  await mirror.exits(0, "--promote");
  await b.cli.run(...rotation("b"));
  await b.cli.run(...rotation("b"));
  const fresh = await b.json("key", "create", "fresh", "--role=admin");
  assertFails(await b.cli.attempt(...rotation("b", "--data-key-of=a")), /--data-key-of needs/);

  await a.cli.run(...rotation("a", "--data-key-of=b"));
  for (const flag of ["--overwrite", "--promote"]) await reversed(a, b).exits(0, flag);
  assert.equal((await a.object("GET", FILE, { token: fresh.token })).status, 200);
  assert.equal(await reads(a, FILE, "ann"), true);
});

test("a service copies during a rotation of the source, and after it only once the target has rotated too", async (t) => {
  const { a, b } = await start(t);
  assert.equal((await a.cli.attempt("cluster", "rotate", "secrets", "--folder=a")).status, 4);
  const withKey = async (site, folder, role) => {
    writeFileSync(join(site.scope.folder, `${folder}.key`), await site.cli.run("key", "create", `service-${folder}`, `--role=${role}`));
    return altered(site, { token_file: `${folder}.key` });
  };
  assert.equal((await b.cli.attempt("cluster", "rotate", "secrets", "--folder=b", "--data-key-of=a")).status, 4);
  const follower = await new Mirror(a.scope, await withKey(a, "a", "backup"), await withKey(b, "b", "admin")).follow();
  const has = async (key) => (await b.cli.attempt("stat", `docs/${key}`)).status === 0;
  await put(a, "docs/during");
  await follower.until("it copies while both sites accept the old key", () => has("during"));

  await a.cli.run(...rotation("a"));
  await put(a, "docs/after");
  await follower.until("it waits", () => MISSED.test(follower.stderr));
  await follower.until("its lag grows", async () => (await follower.metric("lag_seconds", "docs")) > 3);
  assert.equal(await has("after"), false);

  await b.cli.run(...rotation("b"));
  await follower.until("it resumes", () => has("after"));
});

test("a restore puts no newer objects into a cluster that has missed a rotation", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const folder = join(a.scope.folder, "backup");
  await a.cli.run(...rotation("a"));
  await put(a, FILE);
  await a.cli.run("backup", folder);
  assertFails(await b.cli.attempt("restore", folder), /a data key that was replaced before the backup.*--overwrite --loosen-settings/, 2);
  assert.equal((await b.object("GET", FILE)).status, 404);
  await b.cli.run("restore", folder, "--overwrite", "--loosen-settings");
  assert.equal((await b.object("GET", FILE)).status, 200);

  // Until its last phase, the rotation leaves the old key in place.
  for (const flags of [["--data-key-of=a"], []]) {
    await b.cli.run("cluster", "rotate", "secrets", "--folder=b", "--step", ...flags);
    assertFails(await b.cli.attempt("restore", folder), /a data key that was replaced before the backup/, 2);
  }
  await b.cli.run("backup", "from-phase-2");
  await b.cli.run("restore", "from-phase-2");
  await b.cli.run(...rotation("b"));
  await b.cli.run("restore", folder);
});

test("a promotion knows of the rotation for which a pass was refused", async (t) => {
  const { a, b } = await start(t);
  await a.cli.run(...rotation("a"));
  const mirror = new Mirror(a.scope, altered(a, { token_file: "a/admin.key" }), b);
  assert.match(await mirror.exits(4), MISSED);
  await a.stop();
  assert.match(await mirror.exits(4, "--promote"), /the source has replaced the data key that the target still has/);
  await mirror.exits(0, "--promote", "--loosen-settings");
});
