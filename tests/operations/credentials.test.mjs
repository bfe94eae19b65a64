// The backup role, keys that expire, and generated credentials.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { describe, test } from "node:test";

import { Cli } from "../harness/cli.mjs";
import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";

async function withKey(t, ...flags) {
  const scope = Scope.of(t);
  const server = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
  await server.cli.run("bucket", "create", "b", await server.cli.file('versioning = true\n[[allow]]\nprefix = ""\nanonymous = true\nverbs = ["create"]'));
  for (const body of ["old", "new"]) await server.put("b/k", body);
  const { token } = await server.json("key", "create", "job", ...flags);
  return { server, token, cli: new Cli(scope, binary, server.url, ["--token-file", await server.cli.file(token)]) };
}

describe("credentials", { concurrency: true }, () => {
  test("a backup key makes a whole backup, which shows in the metrics, and writes nothing", async (t) => {
    const { server, token, cli } = await withKey(t, "--role=backup");
    const [lastBackup, began] = [() => server.metric('backup_timestamp_seconds\\{bucket=""\\}'), Math.floor(Date.now() / 1000)];
    assert.equal(await lastBackup(), Number.NaN);
    assert.equal(JSON.parse(await cli.run("backup", "nightly", "--json")).objects, 2);
    await until("the metrics show the backup", async () => (await lastBackup()) >= began);
    assert.match((await cli.attempt("restore", "nightly")).stderr, /admin key/);
    assert.equal((await server.object("PUT", "b/open", { token, body: "x" })).status, 403);
    assert.equal((await server.object("PUT", "b/open", { token: null, body: "x" })).status, 200);
  });

  test("a key ends with its signed URLs and share links", async (t) => {
    const { server, token, cli } = await withKey(t, "--verbs=read,share", "--expires=15s");
    const urls = await Promise.all([cli.run("sign", "b/k"), cli.run("share", "create", "b/k")]);
    const statuses = async () => (await Promise.all([server.object("GET", "b/k", { token }), ...urls.map((url) => fetch(url.trim()))])).map((it) => it.status);
    assert.deepEqual(await statuses(), [200, 200, 200]);
    assert(JSON.parse(await cli.run("sign", "b/k", "--json")).expires_unix_ms <= Date.now() + 15_000);
    await until("the key has expired", async () => /has expired/.test((await server.object("GET", "b/k", { token })).text));
    assert.deepEqual(await statuses(), [401, 401, 401]);
    assert(Date.parse((await server.json("key", "list"))[0].expires) <= Date.now());
    assertFails(await server.cli.attempt("key", "create", "late", "--expires=2020-01-01"), /has passed/, 2);
  });

  test("generated credentials last, and stay out of the log", async (t) => {
    const scope = Scope.of(t);
    const server = await Server.start(scope, "node", { flags: ["--generate-credentials"] });
    const token = readFileSync(resolve(scope.folder, server.program.stderr.match(/password is in (.*)/)[1]), "utf8").trim();
    assert(!server.program.stderr.includes(token));
    await server.stop();
    await server.start();
    for (const [given, status] of [[null, 401], [token, 200]]) assert.equal((await server.object("PUT", "b/k", { token: given, body: "x" })).status, status);
    await (await Server.create(scope, "member", { flags: ["--generate-credentials", "--registry-dir=r"] })).assertRefusesToStart(/cannot generate/);
  });
});
