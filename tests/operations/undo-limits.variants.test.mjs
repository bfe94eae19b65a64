// Past a limit, the commands on the trash, expiry and uploads finish their work, or say that they have not.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { createSecrets } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, forEachNumber, Server } from "../harness/server.mjs";
import { answers } from "../s3/harness/objects.mjs";
import { OK, rpc } from "../s3/harness/rpc.mjs";
import { Wire } from "../s3/harness/wire.mjs";

test("past a limit", async (t) => {
  const server = await Server.start(Scope.of(t), "node");
  const { cli } = server;
  const wire = new Wire(server.url, { accessKeyId: "any", secretAccessKey: "any" });
  const configure = async (bucket, config) => cli.run("bucket", "set", bucket, await cli.file(config));

  await t.test("a key behind 1,001 delete markers is in the trash, and can be purged", async () => {
    await configure("markers", "versioning = true");
    await server.put("markers/d/k", "x");
    await forEachNumber(1002, () => answers(wire.send("DELETE", "/markers/d/k"), "204"), 4);
    assert.match(await cli.run("trash", "list", "markers/d/"), /d\/k/);
    assertFails(await cli.attempt("trash", "undelete", "markers/d/k"), /at most 1000 delete markers/, 2);
    await cli.run("trash", "purge", "-r", "markers/d/");
    assert.deepEqual(await server.json("versions", "list", "-r", "markers/"), []);
  });

  await t.test("expire finishes a key on which the background scan works too", async () => {
    await configure("hot", "versioning = true");
    await forEachNumber(3000, () => server.put("hot/k", "x"), 4);
    await configure("hot", "versioning = true\n[[expire]]\nkeep_versions = 3");
    await cli.run("expire", "hot");
    assert.equal((await server.json("versions", "list", "hot/k")).length, 4);
  });

  await t.test("expire aborts more uploads than one listing has", async () => {
    await configure("due", "");
    await forEachNumber(1100, (number) => answers(wire.send("POST", `/due/${number}?uploads`), "200"));
    await sleep(1100);
    await configure("due", '[[expire]]\nuploads_after = "1s"');
    await cli.run("expire", "due");
    assert.deepEqual(await server.json("upload", "list", "due"), []);
  });

  await t.test("expire judges every multipart upload, also in a dry run", async () => {
    await configure("crowded", '[[expire]]\nuploads_after = "7d"');
    await forEachNumber(1001, (number) => answers(wire.send("POST", `/crowded/${number}?uploads`), "200"));
    assert.equal(await cli.run("expire", "crowded"), "");
    const lines = (await cli.run("expire", "crowded", "--dry-run", "--in=9d", "--json")).trim().split("\n");
    assert.equal(lines.length, 1001);
    assert.equal(new Set(lines.map((line) => JSON.parse(line).key)).size, 1001);
  });

  await t.test("bucket delete aborts all its uploads, so that a new bucket of its name has none", async () => {
    await cli.run("bucket", "delete", "crowded");
    await configure("crowded", "");
    assert.deepEqual(await server.json("upload", "list", "crowded"), []);
  });

  await t.test("bucket delete refuses while it cannot list every chunked upload", async () => {
    await configure("chunked", "");
    const begin = (key) => rpc(server.url, "Chunks/Write", { bucket: "chunked", key, upload: randomBytes(16), body: "x" });
    await forEachNumber(1001, (number) => answers(begin(`${number}`), OK));
    await server.put("chunked/kept", "x");
    assertFails(await cli.attempt("bucket", "delete", "chunked"), /bucket chunked is not empty/, 2);
    await answers(wire.send("DELETE", "/chunked/kept"), "204");
    assertFails(await cli.attempt("bucket", "delete", "chunked"), /over 1000 unfinished uploads: run `holdfast upload abort chunked --all`/, 4);
    await cli.run("upload", "abort", "chunked/1", "--all");
    await cli.run("bucket", "delete", "chunked");
    await configure("chunked", "");
    assert.deepEqual(await server.json("upload", "list", "chunked"), []);
  });

  await t.test("an abort that has not seen every upload fails", async () => {
    await configure("uploads", "");
    await forEachNumber(1001, (number) => answers(wire.send("POST", `/uploads/${number}?uploads`), "200"));
    assertFails(await cli.attempt("upload", "abort", "uploads", "--all"), /others may be left: repeat the command/);
    await cli.run("upload", "abort", "uploads", "--all");
    assert.deepEqual(await server.json("upload", "list", "uploads"), []);
  });
});

test("a user with a low rate undeletes a trash that is larger than a request's timeout pays for", async (t) => {
  const scope = Scope.of(t);
  const issuer = new Issuer();
  const node = await Server.start(scope, "node", { secrets: await createSecrets(scope), flags: ["--user-rate=20"] });
  await issuer.register(node.cli);
  const settings = 'trash = "1d"\nallow = [{ prefix = "{sub}/", verbs = ["read", "list", "create", "delete", "history"] }]';
  await node.cli.run("bucket", "create", "b", await node.cli.file(settings));
  await forEachNumber(300, (number) => node.put(`b/ann/${number}`, "x"));
  await node.cli.run("rm", "-r", "b/ann/");
  const ann = await node.cliOf(issuer.token("ann"));
  await ann.run("trash", "undelete", "-r", "b/ann/");
  assert.equal((await node.list("b")).length, 300);
});
