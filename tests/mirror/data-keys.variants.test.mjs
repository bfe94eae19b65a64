// The source has rotated its data key, and the target lacks the new one.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { assertFails } from "../harness/server.mjs";
import { addUser, mcAdmin, reads } from "./accounts.mjs";
import { anonymousStatus, Mirror, reversed, setBucket, startSites } from "./sites.mjs";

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
  assert.match(await back.exits(0, "--overwrite"), /It has missed a rotation/);
  assert.match(await back.exits(4, "--promote"), /the source has replaced the data key that the target still has/);

  // Without --yes it stops before its last phase, and still accepts the old key.
  assert.equal((await a.cli.attempt("cluster", "rotate", "secrets", "--folder=a", "--data-key-of=b")).status, 4);
  await back.exits(0);
  await back.exits(4, "--promote");

  await a.cli.run(...rotation("a"));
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
