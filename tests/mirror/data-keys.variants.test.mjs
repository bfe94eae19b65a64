// The source has rotated its data key, and the target lacks the new one.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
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
    await mirror.exits(0, "--promote", `--prefer=${side}`);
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
  await mirror.exits(0, "--promote");
  await setBucket(b, "docs", "");

  assert.match(await back.exits(4, "--overwrite"), /conflict/);
  for (const flag of ["--overwrite", "--promote"]) await back.exits(0, flag, "--prefer=source");
  assert.equal(await anonymousStatus(a, FILE), 401);
});
