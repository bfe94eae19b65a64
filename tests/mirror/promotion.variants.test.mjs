// A promotion beside a mirror that still runs never undoes what that has brought.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { MIB } from "../harness/server.mjs";
import { addUser, mcAdmin, reads } from "./accounts.mjs";
import { AFTER_REVIEW, LAST_REQUEST, overtaken, REHEARSAL } from "./overtaking.mjs";
import { anonymousStatus, corrupt, keysOf, Mirror, reversed, setBucket, startSites } from "./sites.mjs";

for (const [delayed, moment] of [[REHEARSAL, "its rehearsal"], [LAST_REQUEST, "its last request"]]) {
  test(`a bucket that became private during ${moment} stays private`, async (t) => {
    const scope = Scope.of(t);
    const [a, b] = await startSites(scope);
    const mirror = new Mirror(scope, a, b);
    await setBucket(a, "docs", "public_read = true");
    await mirror.pass();
    await setBucket(a, "docs", "");
    await a.put("docs/secret", "x");

    const slow = await overtaken(a, b, delayed, () => mirror.pass());
    assert.match(await slow.exits(4, "--promote"), /has brought later settings/);
    assert.deepEqual(await keysOf(b, "docs"), ["secret"]);
    await mirror.exits(0, "--promote");
    assert.equal(await anonymousStatus(b, "docs/secret"), 401);
  });
}

for (const [delayed, moment, flags, code, outcome] of [
  [AFTER_REVIEW, "after its review", [], 4, /was not promoted/],
  [LAST_REQUEST, "during its last request", [], 4, /was promoted, but/],
  [LAST_REQUEST, "during its last request", ["--loosen-settings"], 0, /may be newer than the objects/],
]) {
  test(`a link that overtakes its upload ${moment} is named${flags.length > 0 ? " despite --loosen-settings" : ""}`, async (t) => {
    const scope = Scope.of(t);
    const [a, b] = await startSites(scope);
    const mirror = new Mirror(scope, a, b);
    await Promise.all([setBucket(a, "pub", "public_read = true"), a.put("docs/report", "secret")]);
    await mirror.pass();
    const body = randomBytes(MIB + 1);
    await a.put("docs/report", body);
    const link = await a.json("share", "create", "docs/report");
    await corrupt(a, [body]);

    const slow = await overtaken(a, b, delayed, () => mirror.pass(1));
    const output = await slow.exits(code, "--promote", ...flags);
    assert.match(output, outcome);
    assert.ok(output.includes(link.id), output);
  });
}

test("a secret that was replaced during its last request stays replaced", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  const mirror = new Mirror(scope, a, b);
  await Promise.all([setBucket(a, "pub", "public_read = true"), addUser(a, "ann"), a.put("docs/file", "x")]);
  await mirror.pass();
  await mcAdmin(a, "user add s ann new-password");

  const slow = await overtaken(a, b, LAST_REQUEST, () => mirror.pass());
  const output = await slow.exits(0, "--promote");
  assert.deepEqual([await reads(b, "docs/file", "ann"), await reads(b, "docs/file", "ann", "new-password")], [false, true]);
  assert.match(output, /secret: replaced/);
});

for (const [callers, wider] of [["anybody", "public_read = true"], ["signed-in users", 'allow = [{ prefix = "", verbs = ["read"] }]']]) {
  test(`a failback does not open the second site's files to ${callers} under a setting that never crossed`, async (t) => {
    const scope = Scope.of(t);
    const [a, b] = await startSites(scope);
    await setBucket(a, "docs", "");
    const mirror = new Mirror(scope, a, b);
    await mirror.pass();
    await setBucket(a, "docs", wider);
    await mirror.exits(0, "--promote");
    await b.put("docs/secret", "private");

    const back = reversed(a, b);
    await back.exits(0, "--overwrite");
    assert.match(await back.exits(4, "--promote"), /own settings of bucket docs give access that the source's do not.*--loosen-settings/);
    await back.exits(0, "--promote", "--loosen-settings", "--dry-run");
    await back.exits(0, "--promote", "--discard-target-changes");
    assert.equal(await anonymousStatus(a, "docs/secret"), 401);
    assert.equal((await a.cli.run("bucket", "show", "docs")).trim(), "");
  });
}
