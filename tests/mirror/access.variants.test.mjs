// Conflicts between the sites' settings, and the flags by which an operator accepts wider access.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { USER_RULES } from "../harness/server.mjs";
import { addUser, issuerReads, mcAdmin, reads, share } from "./accounts.mjs";
import { anonymousStatus, keysOf, Mirror, reversed, setBucket, snapshot, startSites } from "./sites.mjs";

const FILE = "docs/users/ann/file";

/** Two sites, of which the first has `FILE` and an issuer. */
async function start(t) {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  const issuer = new Issuer();
  await Promise.all([setBucket(a, "docs", USER_RULES), issuer.register(a.cli)]);
  await a.put(FILE, "x");
  return { a, b, issuer, mirror: new Mirror(scope, a, b), back: reversed(a, b) };
}

for (const side of ["source", "target"]) {
  test(`a conflict stops a failback until --prefer ${side}`, async (t) => {
    const { a, b, mirror, back } = await start(t);
    await mirror.pass();
    await mirror.exits(0, "--promote");
    const settings = { source: "public_read = true\n", target: "max_size = 100\n" };
    await Promise.all([setBucket(b, "docs", settings.source), setBucket(a, "docs", settings.target)]);
    await b.put("docs/new", "x");

    const refusal = await back.exits(4, "--overwrite");
    for (const pattern of [/conflict.*bucket docs/, /public_read.*true/, /--prefer/]) assert.match(refusal, pattern);
    assert.deepEqual(await keysOf(a, "docs"), ["users/ann/file"]);
    assert.equal((await a.json("bucket", "list"))[0].standby, false);
    await back.pass(0, "--overwrite", `--prefer=${side}`);
    assert.equal((await back.pass()).equal, side === "source");
    await back.exits(0, "--promote");
    assert.equal(await a.cli.run("bucket", "show", "docs"), settings[side]);
  });
}

test("a conflict alerts and refuses a promotion, while objects still cross", async (t) => {
  const { a, b, issuer, mirror } = await start(t);
  await mirror.pass();
  await new Issuer().register(b.cli);
  await a.put("docs/new", "x");
  const { equal, copied, conflicts } = await mirror.pass(4);
  assert.deepEqual({ equal, copied, conflicts }, { equal: false, copied: 1, conflicts: 1 });
  assert.match(await mirror.exits(4, "--promote"), /conflict.*issuer default/);
  assert.equal((await b.json("bucket", "list"))[0].standby, true);

  const follower = await mirror.follow();
  await follower.until("it shows the conflict", async () => (await follower.metric("conflicts")) === 1);
  await issuer.register(b.cli);
  await follower.until("the conflict has ended", async () => (await follower.metric("conflicts")) === 0);
});

test("a removal and a disabled user win against the other side's change", async (t) => {
  const { a, b, mirror, back } = await start(t);
  for (const user of ["ann", "bob", "eve"]) await addUser(a, user);
  await mirror.pass();
  await mirror.exits(0, "--promote");
  await mcAdmin(a, "user disable s ann", "user add s bob new-password", "user rm s eve");
  await mcAdmin(b, "user add s ann new-password", "user disable s bob", "user add s eve new-password");
  await Promise.all([new Issuer().register(a.cli), b.cli.run("issuer", "delete", "default")]);

  for (const flag of ["--overwrite", "--promote"]) await back.exits(0, flag);
  for (const user of ["ann", "bob", "eve"]) {
    for (const secret of ["old-password", "new-password"]) assert.equal(await reads(a, FILE, user, secret), false, `${user} with ${secret}`);
  }
  assert.deepEqual(await a.json("issuer", "list"), []);
});

test("--discard-target-changes revives settings, links and grants, but no revoked key", async (t) => {
  const { a, issuer, mirror, back } = await start(t);
  const key = await a.json("key", "create", "app");
  const shared = await share(a, FILE, issuer);
  await mirror.pass();
  await mirror.exits(0, "--promote");
  await Promise.all([shared.revokeAt(a), setBucket(a, "docs", ""), a.cli.run("key", "revoke", key.id)]);

  assert.equal((await back.pass(0, "--overwrite")).kept, 5);
  assert.equal((await back.pass(0, "--discard-target-changes")).kept, 1);
  await back.exits(0, "--promote");
  assert.equal(await shared.countWorkingAt(a), 3);
  assert.equal(await a.cli.run("bucket", "show", "docs"), USER_RULES);
  assert.equal((await a.object("GET", FILE, { token: key.token })).status, 401);
});

test("a promotion and its dry run name the same gains of access, and held deletes can be dropped", async (t) => {
  const { a, b, issuer, mirror } = await start(t);
  const key = await a.json("key", "create", "app", "--bucket=docs", "--prefix=users/");
  await share(a, FILE, issuer);
  await a.put("docs/mistake", "x");
  await mirror.pass();
  await a.cli.run("rm", "docs/mistake");
  await mirror.pass(1, "--max-deletes=0");
  assert.equal((await b.object("GET", FILE, { token: key.token })).status, 401);

  for (const flags of [["--dry-run"], []]) {
    const output = await mirror.exits(0, "--promote", "--held-deletes=drop", ...flags);
    for (const pattern of [/docs\/mistake/, /added rule.*users\/\{sub\}/, /may: .* in docs\/users\//, /issuer default/, /3 share links and grants/, /up to \d{4}-/]) assert.match(output, pattern);
  }
  assert.deepEqual(await keysOf(b, "docs"), ["mistake", "users/ann/file"]);
  assert.equal((await b.object("GET", FILE, { token: key.token })).status, 200);
});

test("a drilled bucket becomes a standby again, while the others are followed", async (t) => {
  const { a, b, mirror } = await start(t);
  await a.put("drill/file", "x");
  await mirror.pass();
  const follower = await mirror.follow("--bucket=docs");
  await mirror.exits(0, "--promote", "--bucket=drill");
  await b.put("drill/trial", "x");
  assert((await mirror.pass(0, "--bucket=drill", "--overwrite")).equal);
  assert.deepEqual(await keysOf(b, "drill"), ["file"]);
  await a.put("docs/later", "x");
  await follower.until("it still copies", async () => (await keysOf(b, "docs")).includes("later"));
  assert.equal(await follower.metric("diverged"), 0);
});

test("settings that widen access ahead of a bucket's deletes need --loosen-settings", async (t) => {
  const { a, b, mirror } = await start(t);
  await a.put("other/file", "x");
  await mirror.pass();
  await a.cli.run("rm", FILE);
  await setBucket(a, "docs", "public_read = true");
  await mirror.pass(0, "--bucket=other");

  assert.match(await mirror.exits(4, "--promote"), /--loosen-settings/);
  assert.equal(await anonymousStatus(b, FILE), 401);
  await mirror.exits(0, "--promote", "--loosen-settings");
  assert.equal(await anonymousStatus(b, FILE), 200);
});

test("a user that both sides have edited and one has disabled is disabled, and is a conflict", async (t) => {
  const { a, b, mirror } = await start(t);
  await addUser(a, "ann");
  await mirror.pass();
  await mirror.exits(0, "--promote");
  await mirror.pass(0, "--overwrite");
  await b.put("own/file", "x");
  await mcAdmin(a, "policy attach s readwrite --user ann", "user disable s ann");
  await mcAdmin(b, "user add s ann new-password");
  assert.equal(await reads(b, "own/file", "ann", "new-password"), true);

  assert.match(await mirror.exits(4), /conflict.*\(ann\)/);
  assert.equal(await reads(b, "own/file", "ann", "new-password"), false);
  await mirror.pass(4);
  await mirror.pass(0, "--prefer=target");
  assert.equal(await reads(b, "own/file", "ann", "new-password"), false);
  await mcAdmin(b, "user enable s ann");
  assert.equal(await reads(b, "own/file", "ann", "new-password"), true);
  assert.equal(await reads(b, "own/file", "ann"), false);
});

test("reverted credentials that wait for the promotion need --prefer source", async (t) => {
  const { a, b, issuer, mirror } = await start(t);
  await a.put("idle/file", "x");
  await mirror.pass();
  const rollBack = await snapshot(a);
  const rotated = new Issuer();
  await rotated.register(a.cli);
  await mirror.pass();
  await rollBack();

  for (const flag of ["--bucket=idle", "--prefer=target"]) assert.match(await mirror.exits(4, "--overwrite", flag), /reverted credentials.*--prefer source/);
  await mirror.pass(0, "--overwrite", "--prefer=source");
  await mirror.exits(0, "--promote");
  assert.deepEqual(await issuerReads(b, FILE, [issuer, rotated]), [true, false]);
});

test("links and grants that have crossed", async (t) => {
  const { a, issuer, mirror, back } = await start(t);
  await share(a, FILE, issuer);
  await mirror.pass();

  await t.test("are named in a promotion's dry run", async () => {
    const preview = await mirror.exits(0, "--promote", "--dry-run");
    assert.equal(preview.match(/anyone with the link .*docs\/users\/ann\//g)?.length, 2, preview);
    assert.match(preview, /user guest is viewer of docs\/users\/ann\/file/);
  });

  await t.test("are not listed in a failback", async () => {
    await mirror.exits(0, "--promote");
    assert.doesNotMatch(await back.exits(4), /the record/);
    assert.equal((await back.pass(0, "--overwrite")).copied, 0);
  });
});
