// Restoring an older generation revives no access that a later one has withdrawn.

import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { assertFails, Server } from "../harness/server.mjs";
import { addUsers, GRANTED, userReads, WITHDRAWN, withdrawRights } from "../mirror/accounts.mjs";
import { anonymousStatus, createSite, setBucket } from "../mirror/sites.mjs";

test("a restore of the first of two generations", async (t) => {
  const scope = Scope.of(t);
  const source = await createSite(scope, "source");
  await source.start();
  const startNew = (name) => Server.start(scope, name, { secrets: source.secrets });
  await Promise.all([setBucket(source, "docs", ""), setBucket(source, "once-public", "public_read = true"), addUsers(source)]);
  for (const bucket of ["docs", "once-public", "vault"]) await source.put(`${bucket}/file`, "x");
  await setBucket(source, "vault", '[lock]\nmode = "compliance"\nretain = "30d"');
  const first = await source.json("backup", "backup");
  const restore = (site, ...flags) => site.cli.attempt("restore", "backup", `--generation=${first.generation}`, ...flags);
  const earlier = await startNew("earlier");
  await earlier.cli.run("restore", "backup");
  await Promise.all([withdrawRights(source), setBucket(source, "once-public", "")]);
  const second = await source.json("backup", "backup");
  const target = await startNew("target");
  const runs = [await restore(target, "--dry-run"), await restore(target)];
  const assertNamesUsers = ({ status, stdout, stderr }) => {
    assert.equal(status, 0, stderr);
    for (const change of [/disabled: false -> true/, /secret: replaced/, /policies: readonly -> none/]) assert.match(stdout + stderr, change);
  };

  await t.test("takes users from the second, and says so", async () => {
    assert.deepEqual(await userReads(target, "docs/file"), WITHDRAWN);
    for (const run of runs) assertNamesUsers(run);
  });

  await t.test("applies default retention in a new cluster", async () => {
    const [{ version_id }] = await target.json("versions", "list", "vault/file");
    assertFails(await target.cli.attempt("versions", "purge", "vault/file", version_id), /compliance retention/, 6);
  });

  await t.test("keeps a bucket private, unless it may loosen settings", async () => {
    assert.equal(await anonymousStatus(target, "once-public/file"), 401);
    for (const { stdout, stderr } of runs) assert.match(stdout + stderr, /--loosen-settings/);
    await restore(target, "--overwrite", "--loosen-settings");
    assert.equal(await anonymousStatus(target, "once-public/file"), 200);
    assert.deepEqual(await userReads(target, "docs/file"), WITHDRAWN);
  });

  await t.test("lists existing users that differ, and leaves them", async () => {
    const run = await restore(earlier, "--overwrite");
    assert.match(run.stdout, /not restored: access key \w+ \(rekeyed\).*differs/);
    assert.deepEqual(await userReads(earlier, "docs/file"), GRANTED);
  });

  await t.test("restores objects but no credentials if the second is damaged", async () => {
    appendFileSync(join(scope.folder, "backup/generations", second.generation, "settings.json"), "damage");
    const site = await startNew("last");
    const { stderr } = await restore(site);
    assert.deepEqual(await site.json("key", "list"), []);
    assert.match(stderr, new RegExp(second.generation));
    assert.equal((await site.object("GET", "docs/file")).text, "x");
  });
});
