// `holdfast backup` and `holdfast restore`: what returns, what stays, and what happens to a damaged backup.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Cli } from "../harness/cli.mjs";
import { createSecrets } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Link } from "../harness/link.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, MIB, Server, USER_RULES } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { untilInBins } from "../harness/upload-files.mjs";
import { until } from "../harness/wait.mjs";
import { Wire } from "../s3/harness/wire.mjs";

const ODD_KEYS = ["a//b", "dir/", "n", "n/a", "x".repeat(300), "/lead", "..up", "ü ?#%+\"'\\", "CASE", "case"];
const NO_CLUSTER = `http://127.0.0.1:${await freePort()}`;

const keysOf = async (server, bucket = "b") => (await server.list(bucket)).map(({ key }) => key);
const bodyOf = (folder, hash) => join(folder, "bodies", hash.slice(0, 2), hash);

async function putInParts(s3, path) {
  const [id] = (await s3.send("POST", `${path}?uploads=`)).body.match(/(?<=<UploadId>)[^<]+/);
  let parts = "";
  for (const [number, bytes] of [5 * MIB, 1000].entries()) {
    const { headers } = await s3.send("PUT", `${path}?partNumber=${number + 1}&uploadId=${id}`, { body: randomBytes(bytes) });
    parts += `<Part><PartNumber>${number + 1}</PartNumber><ETag>${headers.etag}</ETag></Part>`;
  }
  const body = `<CompleteMultipartUpload>${parts}</CompleteMultipartUpload>`;
  assert.match((await s3.send("POST", `${path}?uploadId=${id}`, { body })).body, /-2(&quot;|")<\/ETag>/);
}

async function describeByS3(s3, path) {
  const { date: _, "x-amz-request-id": __, "x-request-id": ___, ...headers } = (await s3.send("HEAD", path)).headers;
  return { headers, tags: (await s3.send("GET", `${path}?tagging=`)).body };
}

test("objects and settings return, as far as the secrets allow", async (t) => {
  const scope = Scope.of(t);
  const [secrets, issuer] = [await createSecrets(scope), new Issuer()];
  const source = await Server.start(scope, "source", { secrets });
  await source.cli.run("bucket", "create", "b", await source.cli.file(USER_RULES));
  await source.cli.run("bucket", "create", "empty");
  await issuer.register(source.cli);
  const key = await source.json("key", "create", "app");
  const s3Of = ({ url }) => new Wire(url, { accessKeyId: key.id, secretAccessKey: key.token });
  for (const name of ODD_KEYS) await source.put(`b/${name}`, name);
  await source.put("b/nothing", "");
  await source.put("b/users/ann/a", "a", { "content-type": "x/y", "cache-control": "max-age=7", "x-holdfast-meta-m": "%C3%BC" });
  await s3Of(source).send("PUT", "/b/tagged", { body: "tagged", headers: { "x-amz-tagging": "colour=red" } });
  await putInParts(s3Of(source), "/b/parts");
  const signedPath = (await source.cli.run("sign", "b/tagged")).trim().slice(source.url.length);
  mkdirSync(join(scope.folder, "backup"), { mode: 0o755 });
  const { generation } = await source.json("backup", "backup");
  assert.equal(statSync(join(scope.folder, "backup")).mode & 0o777, 0o700);
  const objects = await source.list("b");
  assert.equal(objects.length, ODD_KEYS.length + 4);

  await t.test("with the same secrets, old tokens work", async () => {
    const target = await Server.start(scope, "same", { secrets });
    const planned = await target.cli.run("restore", "backup", "--dry-run");
    assert.match(planned, /would restore 14 objects/);
    assert.deepEqual(await target.json("bucket", "list"), []);

    await target.cli.run("restore", "backup");
    assert.deepEqual(await target.list("b"), objects);
    assert.deepEqual(await target.json("bucket", "list"), await source.json("bucket", "list"));
    for (const path of ["/b/tagged", "/b/parts"]) {
      assert.deepEqual(await describeByS3(s3Of(target), path), await describeByS3(s3Of(source), path));
    }
    assert.match((await describeByS3(s3Of(target), "/b/tagged")).tags, /<Value>red</);
    assert.equal((await target.object("GET", "b/users/ann/a", { token: issuer.token("ann") })).text, "a");
    assert.equal((await target.request("GET", signedPath, { token: null })).text, "tagged");
  });

  await t.test("with others, the command says what is missing", async () => {
    const target = await Server.start(scope, "other", { secrets: await createSecrets(scope, "other-keys") });
    const { status, stdout, stderr } = await target.cli.attempt("restore", "backup");
    assert.equal(status, 0, stderr);
    assert.match(stderr, /another data key/);
    assert.match(stdout, /not restored: issuer default: .*data key/);
    assert.match(stdout, /not restored: access key \w+ \(app\): .*data key/);
    assert.deepEqual(await target.list("b"), objects);
    assert.equal(await target.cli.run("bucket", "show", "b"), USER_RULES);
    cpSync(join(scope.folder, "backup"), join(scope.folder, "shared"), { recursive: true });
    assert.deepEqual((await target.json("backup", "shared", "--keep=1")).pruned.generations, []);
  });

  await t.test("a dry run warns of a cluster without authentication", async () => {
    const { stderr } = await (await Server.start(scope, "open")).cli.attempt("restore", "backup", "--dry-run");
    assert.match(stderr, /anybody can read/);
  });

  await t.test("only an admin makes one, and it holds no credential", async () => {
    const app = new Cli(scope, binary, source.url, [`--token-file=${await source.cli.file(key.token)}`]);
    assertFails(await app.attempt("backup", "denied"), /forbidden/, 6);
    assert.ok(!existsSync(join(scope.folder, "denied")));
    const settings = readFileSync(join(scope.folder, "backup/generations", generation, "settings.json"), "utf8");
    assert.ok(!settings.includes(key.token.split("_").at(-1)) && !settings.includes(issuer.secret));
  });

  await t.test("a revoked key stays revoked", async () => {
    const standby = await Server.start(scope, "standby", { secrets });
    await standby.cli.run("restore", "backup");
    await source.cli.run("key", "revoke", key.id);
    const assertStaysRevoked = async (target) => {
      const { status, stdout, stderr } = await target.cli.attempt("restore", "backup", `--generation=${generation}`, "--overwrite");
      assert.equal(status, 0, stderr);
      assert.match(stdout + stderr, new RegExp(`access key ${key.id} .*revoked`));
      assert.equal((await target.object("GET", "b/tagged", { token: key.token })).status, 401);
    };
    await assertStaysRevoked(source);
    await source.cli.run("backup", "backup");
    await assertStaysRevoked(await Server.start(scope, "new", { secrets }));
    assert.match(await standby.cli.run("restore", "backup"), new RegExp(`removed access key ${key.id}`));
    assert.equal((await standby.object("GET", "b/tagged", { token: key.token })).status, 401);
  });

  await t.test("an issuer that was deleted and set again returns", async () => {
    await source.cli.run("issuer", "delete", "default");
    await source.cli.run("backup", "backup");
    await issuer.register(source.cli);
    await source.cli.run("bucket", "delete", "empty");
    await source.cli.run("restore", "backup");
    await source.cli.run("backup", "backup");
    assert.match(await (await Server.start(scope, "last", { secrets })).cli.run("restore", "backup"), /^restored issuer default/m);
  });
});

test("generations hold changes, and are restored and pruned in parts", async (t) => {
  const scope = Scope.of(t);
  const server = await Server.start(scope, "node");
  for (const name of ["b/kept", "b/changed", "b/deleted", "b/in/1", "b/in/2", "c/other"]) await server.put(name, name);
  const first = await server.json("backup", "backup");
  assert.deepEqual([first.objects, first.transferred], [6, 6]);

  await server.put("b/changed", "new");
  await server.put("b/duplicate", "b/kept");
  await server.cli.run("rm", "b/deleted");
  const second = await server.json("backup", "backup");
  assert.deepEqual([second.objects, second.transferred, second.transferred_bytes], [6, 1, 3]);
  const part = await server.json("backup", "backup", "b/in/");
  assert.deepEqual([part.objects, part.transferred], [2, 0]);

  await server.cli.run("rm", "--recursive", "b/in/");
  await server.cli.run("rm", "c/other");
  assert.equal((await server.json("restore", "backup", "b/in/1")).restored, 1);
  assert.deepEqual(await keysOf(server, "c"), []);
  assert.equal((await server.json("restore", "backup")).generation, second.generation);
  assert.deepEqual(await keysOf(server), ["changed", "duplicate", "in/1", "in/2", "kept"]);

  const older = ["restore", "backup", `--generation=${first.generation}`];
  const { restored, newer } = await server.json(...older);
  assert.deepEqual([restored, newer, (await server.object("GET", "b/changed")).text], [1, 1, "new"]);
  await server.cli.run(...older, "--overwrite");
  assert.equal((await server.object("GET", "b/changed")).text, "b/changed");

  const pruned = await server.json("backup", "backup", "--prune", "--keep=1");
  assert.deepEqual([pruned.generations, pruned.bodies], [[first.generation], 2]);
  assert.deepEqual((await server.json("backup", "backup", "--verify")).intact, [second.generation, part.generation]);

  const replacement = await Server.start(scope, "replacement");
  assert.deepEqual((await replacement.json("backup", "backup", "--keep=1")).pruned.generations, []);
  assertFails(await replacement.cli.attempt("restore", "backup"), /holds no objects: name one with --generation/, 2);
  assertFails(await server.cli.attempt("backup", "backup", "misspelt", "--verify"), /no objects under misspelt/, 2);
  assertFails(await server.cli.attempt("backup", "s3://bucket/x"), /is a URL/, 2);
});

test("damage is named, and never restored", async (t) => {
  const scope = Scope.of(t);
  const [source, target] = await Promise.all(["source", "target"].map((name) => Server.start(scope, name)));
  await source.put("b/large", randomBytes(3 * MIB));
  await source.put("b/small", "small");
  const { generation } = await source.json("backup", "intact");
  const [large, small] = await source.list("b");
  const [copy, offline] = [join(scope.folder, "copy"), new Cli(scope, binary, NO_CLUSTER)];
  const own = (name) => join(copy, "generations", generation, name);
  const damages = {
    altered: (file) => writeFileSync(file, readFileSync(file).map((byte, at) => (at === 2 ? byte ^ 1 : byte))),
    truncated: (file) => truncateSync(file, Math.floor(statSync(file).size / 2)),
    missing: (file) => rmSync(file),
  };
  const files = [bodyOf(copy, large.hash), bodyOf(copy, small.hash), ...["objects.jsonl", "settings.json", "generation.json", "B3SUMS"].map(own)];
  for (const file of files) {
    for (const damage of Object.values(damages)) {
      rmSync(copy, { recursive: true, force: true });
      cpSync(join(scope.folder, "intact"), copy, { recursive: true });
      damage(file);
      const named = new RegExp(`damaged: .*${file.split("/").at(-1)}`);
      assertFails(await offline.attempt("backup", "copy", "--verify"), named);
      assertFails(await target.cli.attempt("restore", "copy"), named);
      for (const object of await target.list("b")) {
        assert.deepEqual(object, object.key === "large" ? large : small);
        await target.cli.run("rm", `b/${object.key}`);
      }
    }
  }
  assert.match(await offline.run("backup", "intact", "--verify"), /intact/);
});

test("a large object that is corrupt on every replica is named, and the rest is backed up", async (t) => {
  const server = await Server.start(Scope.of(t), "node");
  await server.put("b/large", randomBytes(2 * MIB));
  await server.put("b/small", "small");
  const [file] = await untilInBins(server.folder);
  writeFileSync(file, readFileSync(file).map((byte, at) => (at === 500_000 ? byte ^ 1 : byte)), { flag: "r+" });
  assertFails(await server.cli.attempt("cp", "b/large", "b/copy"), /integrity/);
  assertFails(await server.cli.attempt("backup", "backup"), /b\/large: integrity/);
  await server.cli.run("rm", "b/small");
  await server.cli.attempt("restore", "backup");
  assert.equal((await server.object("GET", "b/small")).text, "small");
});

test("a folder that is no backup is left alone", async (t) => {
  const scope = Scope.of(t);
  const { cli } = await Server.start(scope, "node");
  const home = join(scope.folder, "home");
  mkdirSync(home);
  writeFileSync(join(home, "letter.txt"), "");
  for (const command of [["backup"], ["backup", "--verify"], ["backup", "--prune"], ["restore"]]) {
    assertFails(await cli.attempt(...command, "home"), /home is not a Holdfast backup/);
  }
  assert.deepEqual(readdirSync(home), ["letter.txt"]);
  assertFails(await cli.attempt("restore", "nowhere"), /nowhere does not exist/);
  writeFileSync(join(home, "holdfast-backup.json"), '{"format": 2}');
  assertFails(await cli.attempt("restore", "home"), /format 2.*upgrade/);
});

test("interrupted runs resume, and a second run is refused meanwhile", async (t) => {
  const scope = Scope.of(t);
  const [source, target] = await Promise.all(["source", "target"].map((name) => Server.start(scope, name)));
  const body = randomBytes(40 * MIB);
  await source.put("b/large", body);

  /** Runs `command` over a slow link until `isUnderWay`, then kills it and repeats it. Resolves to the bytes of the repeat. */
  async function interrupt(server, command, direction, isUnderWay) {
    const link = await Link.open(scope, server.port);
    link[direction].bitsPerSecond = 80e6;
    const args = [command, "backup", `--endpoint=${link.url}`, "--endpoints-only"];
    const run = scope.spawn(command, binary, args);
    await until(`${command} is under way`, () => isUnderWay(link));
    run.kill("SIGSTOP");
    assertFails(await source.cli.attempt("backup", "backup", "--prune"), /is in use by another|is being restored/);
    if (command === "backup") assertFails(await source.cli.attempt("backup", "backup"), /is in use by another backup/);
    run.kill("SIGKILL");
    assert.equal(await run.exited, "SIGKILL");
    link.disconnect();
    const again = await Link.open(scope, server.port);
    await new Cli(scope, binary, again.url, ["--endpoints-only"]).run(command, "backup");
    return again[direction].bytes;
  }

  const partial = join(scope.folder, "backup/partial", (await source.list("b"))[0].hash);
  const downloaded = await interrupt(source, "backup", "down", () => existsSync(partial) && statSync(partial).size > 20 * MIB);
  assert.ok(downloaded < 30 * MIB, `${downloaded} bytes`);
  const uploaded = await interrupt(target, "restore", "up", (link) => link.up.bytes > 24 * MIB);
  assert.ok(uploaded < 30 * MIB, `${uploaded} bytes`);
  assert.ok(body.equals(await target.cli.get("b/large")));
});
