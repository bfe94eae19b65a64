// The features of a cluster whose large objects are erasure-coded, and the refusals of codes that cannot work.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Admin } from "../../client-wasm/js/dist/admin.js";
import { assertPlanted, attempt, KEY, plant, putInParts, readable, s3, secret, writeKeys } from "../encryption/folders.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, MIB, Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { untilInBins, uploadFiles } from "../harness/upload-files.mjs";
import { until } from "../harness/wait.mjs";
import { noise, sharp } from "../images/pictures.mjs";
import { destroy, filesOf, startCoded, storedBytes, untilFiles, Written } from "./cluster.mjs";

test("an encrypted cluster of 4+2 serves every feature without two of its disks", async (t) => {
  const scope = Scope.of(t);
  writeKeys(scope, secret());
  const servers = await startCoded(scope, "4+2", KEY);
  const [server] = servers;
  const written = new Written();
  await written.add(server, "plain");
  // If a node is slow during a put, the others keep full copies for a while.
  await untilFiles(servers, { shards: 6 * written.bodies.size });
  assert(storedBytes(servers) < 1.6 * written.bytes, `${storedBytes(servers)} bytes store ${written.bytes}`);
  assert.deepEqual((await server.cli.status()).coding, { code: "4+2", unconverted: 0, unshrunk_bytes: 0 });
  assert.equal((await new Admin({ endpoints: [server.url] }).status()).coding, "4+2");

  await plant(server);
  await server.cli.run("bucket", "set", "b", await server.cli.file("versioning = true"));
  const old = written.bodies.get("b/plain-0");
  await written.put(server, "b/plain-0", 2 * MIB + 1);
  await server.cli.run("cp", "b/plain-1", "b/copied");
  written.bodies.set("b/copied", written.bodies.get("b/plain-1"));
  const chunked = randomBytes(5 * MIB + 3);
  await server.cli.put("b/chunked", chunked);
  written.bodies.set("b/chunked", chunked);
  const parts = [5 * MIB, 6 * MIB, MIB + 9].map((size) => randomBytes(size));
  await putInParts((method, query, body) => s3(server).send(method, `/b/linked?${query}`, { body }), parts);
  written.bodies.set("b/linked", Buffer.concat(parts));
  assert(servers.every(({ folder }) => uploadFiles(folder).some((path) => path.endsWith("-shard.joined"))));
  const picture = await noise(900, 900).png().toBuffer();
  assert(picture.length > MIB);
  await server.put("b/picture", picture, { "content-type": "image/png" });
  await until("no full copy is left", () => filesOf(servers).copies === 0);
  assert.deepEqual(readable(server.folder), []);

  // A replica that accepts a record only after the loss would restore a full copy of its object.
  await Promise.all(servers.map(({ folder }) => untilInBins(folder, uploadFiles)));
  await Promise.all(servers.slice(4).map(destroy));
  await written.assertReadable(server, "without two disks");
  await assertPlanted(server);
  assert((await server.cli.get("b/chunked")).equals(chunked));
  const range = await server.object("GET", "b/chunked", { headers: { range: `bytes=${MIB - 5}-${2 * MIB + 5}` } });
  assert(range.bytes.equals(chunked.subarray(MIB - 5, 2 * MIB + 6)));
  const first = (await server.json("versions", "list", "b/plain-0")).at(-1).version_id;
  await server.cli.run("get", "b/plain-0", "old.bin", `--version-id=${first}`);
  assert(readFileSync(join(scope.folder, "old.bin")).equals(old));
  const thumbnail = await server.request("GET", "/o/b/picture?width=90");
  assert.equal((await sharp(thumbnail.bytes).metadata()).width, 90);
  await written.put(server, "b/in-the-outage", 2 * MIB);
  assert.equal(filesOf(servers).copies, 4);
  await until("the metric shows the full copy", async () => (await server.metric('unshrunk_bytes\\{code="4\\+2"\\}')) === 2 * MIB);
  assertFails(await server.cli.attempt("cluster", "ok-to-stop", "node-2"), /quorum/);

  const restored = await Server.start(scope, "restored");
  await server.cli.run("backup", "backup");
  await restored.cli.run("restore", "backup");
  await written.assertReadable(restored, "from the backup");
  const standby = await Server.start(scope, "standby");
  const mirror = await attempt(scope, binary, "mirror", `--from=${server.url}`, `--to=${standby.url}`);
  assert.equal(mirror.status, 0, mirror.stderr);
  await written.assertReadable(standby, "at the second site");
});

test("a code that cannot work is refused with the remedy", async (t) => {
  const scope = Scope.of(t);
  const run = (...args) => attempt(scope, binary, ...args);
  const refusals = [
    [["serve", "--coding=4+2"], /needs 6/],
    [["serve", "--coding=5+3"], /4\+2, 3\+2, 2\+1 or off/],
    [["serve", "--coding=2+1", "--registry-dir=r"], /accept-one-disk/],
    [["serve", "--coding=4+2", "--replication=3", "--registry-dir=r"], /leave replication out/],
    [["init", "one", "--coding=3+2", "--data-dirs=/a,/b,/c"], /needs 5/],
    [["init", "three", "--coding=4+2", "--host=a.example,b.example,c.example"], /needs 6/],
  ];
  for (const [args, remedy] of refusals) {
    const { status, stderr } = await run(...args);
    assert.notEqual(status, 0, args.join(" "));
    assert.match(stderr, remedy);
  }
  const server = await Server.start(scope, "node");
  const before = (await server.cli.status()).layout_version;
  assertFails(await server.cli.attempt("cluster", "apply", "--coding=4+2"), /needs 6/, 2);
  assertFails(await server.cli.attempt("cluster", "apply", "--coding=2+1"), /accept-one-disk/, 2);
  assert.equal((await server.cli.status()).layout_version, before);
});
