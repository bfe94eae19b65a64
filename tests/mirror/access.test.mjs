// Access that was withdrawn at one site returns through no pass, promotion or failback.

import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, USER_RULES } from "../harness/server.mjs";
import { deploy, release, visit } from "../sites/sites.mjs";
import { addUser, addUsers, GRANTED, mcAdmin, reads, share, userReads, WITHDRAWN, withdrawRights } from "./accounts.mjs";
import { anonymousStatus, fill, keysOf, Mirror, reversed, setBucket, startSites } from "./sites.mjs";

const FILE = "docs/users/ann/file";

describe("withdrawn access", { concurrency: 2 }, () => {
  test("a promotion does not publish files whose deletes are held", async (t) => {
    const scope = Scope.of(t);
    const [a, b] = await startSites(scope);
    const mirror = new Mirror(scope, a, b);
    await setBucket(a, "docs", "");
    await fill(a, "docs/private/", 101);
    await a.put("docs/public", "x");
    await mirror.pass();
    await a.cli.run("rm", "-r", "docs/private/");
    await setBucket(a, "docs", "public_read = true");
    await mirror.pass(1);
    await a.stop();

    const refusal = await mirror.exits(4, "--promote");
    const preview = await mirror.exits(0, "--promote", "--dry-run");
    for (const output of [refusal, preview]) {
      assert.equal(new Set(output.match(/docs\/private\/\d+/g)).size, 101);
      assert.match(output, /--held-deletes/);
    }
    assert.match(await mirror.exits(0, "--promote", "--held-deletes=apply", "--dry-run"), /public_read.*true/);
    assert.equal((await b.list("docs")).length, 102);
    assert.equal(await anonymousStatus(b, "docs/private/0"), 401);
    assert.match(await mirror.exits(0, "--promote", "--held-deletes=apply"), /public_read.*true/);
    assert.deepEqual(await keysOf(b, "docs"), ["public"]);
    assert.equal(await anonymousStatus(b, "docs/public"), 200);
  });

  test("after a failback, every loss of rights reaches the standby", async (t) => {
    const scope = Scope.of(t);
    const [a, b] = await startSites(scope);
    const mirror = new Mirror(scope, a, b);
    await a.put(FILE, "x");
    await addUsers(a);
    await mirror.pass();
    await mirror.exits(0, "--promote");
    for (const flag of ["--overwrite", "--promote"]) await reversed(a, b).exits(0, flag);
    await mirror.pass(0, "--overwrite");
    assert.deepEqual(await userReads(b, FILE), GRANTED);

    await withdrawRights(a);
    assert((await mirror.pass()).equal);
    assert.deepEqual(await userReads(b, FILE), WITHDRAWN);
  });

  test("after a drill with one bucket, the source's later changes apply", async (t) => {
    const scope = Scope.of(t);
    const [a, b] = await startSites(scope);
    const mirror = new Mirror(scope, a, b);
    const leaked = new Issuer();
    const replacement = new Issuer();
    await setBucket(a, "docs", USER_RULES);
    for (const name of [FILE, "drill/file"]) await a.put(name, "x");
    await Promise.all([addUsers(a), leaked.register(a.cli)]);
    await mirror.pass();
    await mirror.exits(0, "--promote", "--bucket=drill");

    await Promise.all([withdrawRights(a), replacement.register(a.cli)]);
    await mirror.pass(0, "--bucket=docs");
    await mirror.exits(0, "--promote");
    assert.deepEqual(await userReads(b, FILE), WITHDRAWN);
    assert.equal((await b.object("GET", FILE, { token: leaked.token("ann") })).status, 401);
    assert.equal((await b.object("GET", FILE, { token: replacement.token("ann") })).status, 200);
  });

  test("a failback after changes that never crossed", { concurrency: 1 }, async (t) => {
    const scope = Scope.of(t);
    const [a, b] = await startSites(scope);
    const mirror = new Mirror(scope, a, b);
    const back = reversed(a, b);
    const issuer = new Issuer();
    await Promise.all([setBucket(a, "docs", "public_read = true"), addUser(a, "ann"), issuer.register(a.cli)]);
    for (const name of [FILE, "docs/deleted-at-a", "docs/changed-at-a", "docs/deleted-at-b", "docs/changed-at-b"]) await a.put(name, "crossed");
    const shared = await share(a, FILE, issuer);
    await mirror.pass();
    await Promise.all([shared.revokeAt(a), setBucket(a, "docs", ""), mcAdmin(a, "user disable s ann")]);
    await mirror.exits(0, "--promote");
    for (const [name, site] of Object.entries({ a, b })) {
      await site.cli.run("rm", `docs/deleted-at-${name}`);
      for (const key of ["changed", "new"]) await site.put(`docs/${key}-at-${name}`, name);
    }
    await b.cli.run("share", "create", "docs/new-at-b");
    assert.equal(await shared.countWorkingAt(b), 3);
    const objectsOf = (lines) => lines.filter(({ key, sharing }) => key && !sharing).map(({ key }) => key).sort();

    await t.test("is refused with a list of only the lost writes, the returning files and the new links", async () => {
      const lines = await back.lines(4);
      assert.deepEqual(objectsOf(lines), ["changed-at-a", "deleted-at-a", "new-at-a"]);
      assert.deepEqual(objectsOf(lines.filter((line) => line.never_crossed)), ["changed-at-a", "new-at-a"]);
      assert.deepEqual(objectsOf(lines.filter((line) => line.returns)), ["deleted-at-a"]);
      assert.equal(lines.filter(({ action, access }) => action === "copy" && access).length, 1);
      assert(lines.some(({ setting }) => setting === "bucket docs"));
    });

    await t.test("does exactly what its dry run lists", async () => {
      const before = await a.list("docs");
      const planned = await back.lines(0, "--overwrite", "--dry-run");
      assert.deepEqual(await a.list("docs"), before);
      assert.deepEqual(await back.pass(0, "--overwrite"), planned.at(-1));
      const after = await a.list("docs");
      const missingFrom = (objects) => (object) => !objects.some(({ key, hash }) => key === object.key && hash === object.hash);
      const changed = [...before.filter(missingFrom(after)), ...after.filter(missingFrom(before))];
      assert.deepEqual(new Set(objectsOf(planned)), new Set(objectsOf(changed)));
      assert.deepEqual(after, await b.list("docs"));
      assert.equal(planned.filter(({ action }) => action === "keep").length, 3);
    });

    await t.test("keeps the withdrawals, and then carries them to the second site", async () => {
      const assertWithdrawn = async (site) => {
        assert.equal(await shared.countWorkingAt(site), 0);
        assert.equal(await anonymousStatus(site, FILE), 401);
        assert.equal(await reads(site, FILE, "ann"), false);
      };
      const lastPass = await back.exits(0);
      await back.exits(0, "--promote");
      await assertWithdrawn(a);
      assert.match(lastPass, /the target is up to date, and keeps 5 changes of its own/);
      assert((await mirror.pass(0, "--overwrite")).equal);
      await mirror.exits(0, "--promote");
      await assertWithdrawn(b);
    });
  });

  test("a standby", { concurrency: 1 }, async (t) => {
    const scope = Scope.of(t);
    const [a, b] = await startSites(scope);
    const mirror = new Mirror(scope, a, b);
    const issuer = new Issuer();
    await Promise.all([setBucket(a, "docs", ""), setBucket(b, "own", ""), deploy(a, release(1)), issuer.register(a.cli), issuer.register(b.cli)]);
    await a.put(FILE, "x");
    const shared = await share(a, FILE, issuer);
    await mirror.pass();

    await t.test("is marked in the list of buckets", async () => {
      const listed = (await b.json("bucket", "list")).map(({ name, standby }) => [name, standby]);
      assert.deepEqual(Object.fromEntries(listed), { docs: true, own: false, www: true });
      assert.match(await b.cli.run("bucket", "list"), /STANDBY\n docs .* true\n/);
    });

    await t.test("does not serve the console at a site's domain", async () => {
      assert.equal((await visit(b, "/")).status, 401);
    });

    await t.test("refuses an administrator's links and grants, and their revocation, until it is promoted", async () => {
      for (const { status, text } of await shared.answersAt(b)) {
        assert.equal(status, 403);
        assert.match(text, /standby/);
      }
      for (const command of shared.revocations) assertFails(await b.cli.attempt(...command), /standby/, 6);
      await mirror.exits(0, "--promote");
      assert.equal(await shared.countWorkingAt(b), 3);
    });
  });
});
