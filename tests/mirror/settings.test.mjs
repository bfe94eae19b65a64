// Where the source's settings meet those that the target has already.

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { USER_RULES } from "../harness/server.mjs";
import { visit } from "../sites/sites.mjs";
import { Mirror, setBucket, startSites } from "./sites.mjs";

test("no promotion or standby opens what was closed", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  const [mirror, issuer] = [new Mirror(scope, a, b), new Issuer()];
  const status = async (name, token) => (await b.object("GET", name, { token })).status;
  const [key] = await Promise.all([a.json("key", "create", "app"), issuer.register(a.cli), setBucket(a, "one", USER_RULES), setBucket(b, "two", "public_read = true\n[lock]")]);
  for (const name of ["one/users/ann/x", "two/x"]) await a.put(name, "private");
  assert.match(await mirror.exits(4), /conflict.*bucket two/);
  await mirror.pass(0, "--prefer=source");

  await mirror.exits(0, "--promote", "--bucket=one");
  assert.equal(await status("one/users/ann/x", issuer.token("ann")), 200);
  await b.cli.run("issuer", "delete", "default");
  await mirror.exits(0, "--promote", "--bucket=two");
  assert.deepEqual([await status("one/users/ann/x", issuer.token("ann")), await status("two/x", null)], [401, 401]);

  await mirror.pass(0, "--overwrite");
  assert.equal(await status("two/x", key.token), 200);
  await a.cli.run("key", "revoke", "app");
  await mirror.pass();
  assert.equal(await status("two/x", key.token), 401);
});

test("a standby warns of what it lacks", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  await setBucket(a, "big", "");
  await a.put("big/file", Buffer.alloc(1e6));
  const mirror = new Mirror(scope, a, b);
  const follower = await mirror.follow("--bandwidth=1K");
  await follower.until("it has begun", async () => (await follower.metric("lag_seconds", "big")) >= 0);
  await follower.stop();
  assert.match(await mirror.exits(0, "--promote", "--dry-run"), /bucket big never finished/);
  await mirror.pass();
  assert.doesNotMatch(await mirror.exits(0, "--promote", "--dry-run"), /never finished/);
  for (const command of [["backup", join(scope.folder, "backup")], ["bucket", "set", "big", await b.cli.file("public_read = true")]]) {
    assert.match((await b.cli.attempt(...command)).stderr, /bucket big is a mirror's standby/);
  }
});

test("a website's domain is checked early, and its pruned releases are never held", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  const [mirror, folder] = [new Mirror(scope, a, b), join(scope.folder, "dist")];
  mkdirSync(folder);
  const deploy = (page) => {
    writeFileSync(join(folder, "index.html"), page);
    return a.cli.run("site", "deploy", folder, "www", "--keep=2");
  };
  await Promise.all([deploy("1"), setBucket(b, "other", "[website]\ndomains = ['www.localhost']")]);
  assert.match(await mirror.exits(4), /belongs to the website of bucket other/);
  await b.cli.run("bucket", "delete", "other");
  await mirror.pass();
  for (const page of ["2", "3"]) await deploy(page);
  assert.equal((await mirror.pass(0, "--max-deletes=0")).deleted, 2);
  await mirror.exits(0, "--promote");
  assert.equal((await visit(b, "/")).text, "3");
  await mirror.pass(0, "--overwrite");
  assert.equal((await visit(b, "/")).status, 401);
});
