// What a standby does with accounts of the same name, in a backup, and at the limits of the settings.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Admin } from "../../client-wasm/js/dist/admin.js";
import { Scope } from "../harness/scope.mjs";
import { assertFails, forEachNumber, Server } from "../harness/server.mjs";
import { addUser, mcAdmin, reads } from "./accounts.mjs";
import { anonymousStatus, keysOf, Mirror, setBucket, startSites } from "./sites.mjs";

const FILE = "docs/file";

async function start(t) {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  await a.put(FILE, "x");
  return { scope, a, b, mirror: new Mirror(scope, a, b) };
}

test("a user whom both sites have made is a conflict, so that the source's withdrawal is not lost", async (t) => {
  const { a, b, mirror } = await start(t);
  for (const site of [a, b]) await addUser(site, "app");
  await mcAdmin(a, "user disable s app");
  assert.match(await mirror.exits(4), /conflict: access key .*app/);
  assert.match(await mirror.exits(0, "--prefer=source"), /removed the cluster's access key/);
  await mirror.exits(0, "--promote");
  assert.equal(await reads(b, FILE, "app"), false);
});

test("a standby's backup has none of its dormant access", async (t) => {
  const { scope, a, b, mirror } = await start(t);
  await setBucket(a, "docs", "public_read = true\nversioning = true");
  await mirror.pass();
  await b.cli.run("backup", "backup");
  const restored = await Server.start(scope, "restored", { secrets: b.secrets });
  await restored.cli.run("restore", "backup");
  assert.equal(await anonymousStatus(restored, FILE), 401);
  assert.equal((await restored.cli.run("bucket", "show", "docs")).trim(), "versioning = true");
});

test("a source whose access keys nearly fill its settings is promoted", async (t) => {
  const { a, b, mirror } = await start(t);
  const admin = new Admin({ endpoints: a.url, token: a.secrets.adminKey });
  const tokens = [];
  const create = async (number) => tokens.push((await admin.createKey({ name: `customer-${number}`, scopes: [{ bucket: "docs", verbs: ["read"] }] })).token);
  while ((await a.metric("settings_bytes")) < 0.85 * 2 ** 20) await forEachNumber(200, create, 200);
  await mirror.pass();
  await mirror.exits(0, "--promote");
  assert.equal((await b.object("GET", FILE, { token: tokens[0] })).status, 200);
});

test("a follower that cannot add a bucket shows a lag, and a promotion names the bucket", async (t) => {
  const { a, b, mirror } = await start(t);
  const follower = await mirror.follow();
  await follower.until("it has caught up", async () => (await follower.metric("lag_seconds", "docs")) === 0);
  await forEachNumber(200, (number) => a.put(`bucket-${number}/k`, "x"));
  await follower.until("it shows the buckets that it lacks", async () => (await follower.metric("lag_seconds", "")) > 0);
  await follower.stop();
  const warned = (await mirror.exits(0, "--promote")).matchAll(/could not add the source's bucket (\S+),/g);
  const promoted = (await b.json("bucket", "list")).map(({ name }) => name);
  const all = (await a.json("bucket", "list")).map(({ name }) => name);
  assert.deepEqual([...warned].map(([, name]) => name), all.filter((name) => !promoted.includes(name)));
  assert(promoted.length < all.length);
});

test("a promotion names a bucket that was left out, until it has crossed", async (t) => {
  const { a, b, mirror } = await start(t);
  await mirror.pass();
  await Promise.all([a.put("taken/theirs", "x"), b.put("taken/ours", "x")]);
  await mirror.pass(1);
  assert.match(await mirror.exits(0, "--promote", "--dry-run"), /could not add the source's bucket taken/);
  await mirror.pass(0, "--bucket=taken", "--overwrite");
  assert.doesNotMatch(await mirror.exits(0, "--promote"), /could not add/);
});

test("settings that do not fit a full standby are a conflict, while objects and revocations cross", async (t) => {
  const { a, b, mirror } = await start(t);
  const rules = (count) => Array.from({ length: count }, (_, at) => `[[allow]]\nprefix = "${"p".repeat(500)}${at}/"\nverbs = ["read"]\n`).join("");
  const key = await a.json("key", "create", "app", "--role=admin");
  for (const flag of ["--json", "--promote", "--overwrite"]) await mirror.exits(0, flag);
  const readAtStandby = async () => (await b.object("GET", FILE, { token: key.token })).status;
  assert.equal(await readAtStandby(), 200);
  const fits = async (bucket, count) => (await b.cli.attempt("bucket", "set", bucket, await b.cli.file(rules(count)))).status === 0;
  let fillers = 0;
  for (const count of [100, 10, 1]) while (await fits(`filler-${fillers}`, count)) assert(++fillers < 50);
  // The standby never had these keys, so their revocations free nothing there.
  const admin = new Admin({ endpoints: a.url, token: a.secrets.adminKey });
  await forEachNumber(60, async (number) => admin.revokeKey((await admin.createKey({ name: `brief-${number}`, role: "admin" })).id), 60);

  await setBucket(a, "docs", rules(100));
  await a.cli.run("key", "revoke", key.id);
  await a.put("docs/later", "x");
  assert.match(await mirror.exits(4), /conflict: bucket docs.*no room/);
  assert.equal(await readAtStandby(), 401);
  assert.deepEqual(await keysOf(b, "docs"), ["file", "later"]);

  for (const bucket of ["filler-0", "filler-1"]) await b.cli.run("bucket", "delete", bucket);
  assert((await mirror.pass()).equal);
});

test("a restore whose links a standby refuses imports nothing", async (t) => {
  const { a, b, mirror } = await start(t);
  await a.cli.run("share", "create", FILE);
  await a.cli.run("backup", "backup");
  await mirror.pass();
  assertFails(await b.cli.attempt("restore", "backup", "--links"), /standby/, 6);
  assert.deepEqual(await b.json("key", "list"), []);
});
