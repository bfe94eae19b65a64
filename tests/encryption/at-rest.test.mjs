// Encrypted data folders: their contents, refusals, conversion and repair.

import assert from "node:assert/strict";
import { createDecipheriv } from "node:crypto";
import { readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";

import { blake3 } from "../../client-wasm/js/node_modules/@noble/hashes/blake3.js";
import { Scope } from "../harness/scope.mjs";
import { assertFails, MIB, Server, startServers, stopAll } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { partLinks, untilInBins, uploadFiles } from "../harness/upload-files.mjs";
import { until, untilServing } from "../harness/wait.mjs";
import { digest } from "../s3/harness/wire.mjs";
import { Balancer } from "./balancer.mjs";
import { assertPlanted, attempt, BODIES, BUCKET, convert, files, fingerprint, KEY, PLANTED, plant, QUICK, readable, s3, secret, startPlanted, writeKeys } from "./folders.mjs";

const SSE = "x-amz-server-side-encryption";
const largeFiles = (folder) => uploadFiles(folder).filter((path) => Math.floor(statSync(path, { throwIfNoEntry: false })?.size / MIB) === 1);
const largeFile = (folder) => largeFiles(folder)[0];
/** By name, because a node moves the links into their bin. */
const fingerprintLinks = (folder) => Object.fromEntries(partLinks(folder).map((path) => [basename(path), digest("sha1", readFileSync(path))]));

test("a killed node's folder", async (t) => {
  const [scope, key] = [Scope.of(t), secret()];
  writeKeys(scope, key);
  const [plain, node] = [await startPlanted(scope, "plain"), await startPlanted(scope, "node", KEY)];
  assertFails(await attempt(scope, binary, "folder", "encrypt", "plain", "copy", KEY), /stop its node first/);
  await Promise.all([plain.stop("SIGKILL"), node.stop("SIGKILL")]);

  await t.test("shows no name, metadata or body", () => assert.deepEqual([readable(plain.folder), readable(node.folder)], [PLANTED, []]));

  await t.test("is decrypted by OpenSSL, following docs/storage.md", () => {
    const wrapped = Buffer.from(readFileSync(join(node.folder, "folder-key-1"), "utf8").split("\n")[1], "hex");
    const gcm = createDecipheriv("aes-256-gcm", Buffer.from(key, "hex"), wrapped.subarray(0, 12));
    gcm.setAAD(Buffer.from("holdfast folder key")).setAuthTag(wrapped.subarray(-16));
    const [folderKey, path] = [Buffer.concat([gcm.update(wrapped.subarray(12, -16)), gcm.final()]), largeFile(node.folder)];
    const [fileKey, stored] = [blake3(Buffer.from(basename(path)), { key: folderKey, dkLen: 64 }), readFileSync(path)];
    for (let number = 0; number <= MIB / 4096; number++) {
      const [tweak, unit] = [Buffer.alloc(16), (bytes) => bytes.subarray(number * 4096, (number + 1) * 4096)];
      tweak.writeUInt32LE(number);
      assert.deepEqual(createDecipheriv("aes-256-xts", fileKey, tweak).update(unit(stored)), unit(BODIES.large));
    }
  });

  await t.test("is unchanged by each refusal", async () => {
    writeFileSync(join(node.folder, "inside.key"), key);
    const before = [node.folder, plain.folder].map(fingerprint);
    const command = (line) => `--encryption-key-command=${line}`;
    for (const [refusing, reason, ...flags] of [
      [node, /is encrypted: give/],
      [node, /another key/, command(`echo ${secret()}`), "--accept-loss", "--accept-secrets-change"],
      [node, /another key/, command(`echo ${secret()}`), "--root-user=admin", "--root-password-file=disk.key"],
      [node, /line 1 is not a key/, command(`echo ${key.slice(1)}`)],
      [node, /has 0 keys/, command("true")],
      [node, /failed with exit status: 3/, command("cat disk.key; exit 3")],
      [node, /not both/, KEY, command("cat disk.key")],
      [node, /No such file/, "--encryption-key-file=absent"],
      [node, /inside the data directory/, "--encryption-key-file=node/inside.key"],
      [plain, /is not encrypted/, KEY],
    ]) {
      refusing.flags = flags;
      await refusing.assertRefusesToStart(reason);
      assert.doesNotMatch(refusing.program.stderr, new RegExp(`corrupt|${key.slice(1)}`));
      assert.deepEqual([node.folder, plain.folder].map(fingerprint), before, `${reason}`);
    }
    for (const [target, reason] of Object.entries({ node: /not empty/, "plain/copy": /inside the other/ })) {
      assertFails(await attempt(scope, binary, "folder", "encrypt", "plain", target, KEY), reason);
      assert.deepEqual([node.folder, plain.folder].map(fingerprint), before, target);
    }
  });

  await t.test("gets a new operator key without a rewrite, even with a corrupt key file", async () => {
    const [next, before] = [secret(), fingerprintLinks(node.folder)];
    assert.notDeepEqual(before, {});
    node.flags = [...QUICK, KEY];
    for (const [at, keys] of [[next, key], [next]].entries()) {
      writeFileSync(join(node.folder, `folder-key-${at + 1}`), "corrupt");
      writeKeys(scope, ...keys);
      await node.start();
      await assertPlanted(node);
      await node.stop();
    }
    assert.deepEqual([fingerprintLinks(node.folder), readable(node.folder)], [before, []]);
    writeKeys(scope, key);
    await node.assertRefusesToStart(/another key/);
    writeKeys(scope, next);
  });

  await t.test("gets a new folder key from a conversion", async () => {
    const before = readFileSync(largeFile(node.folder));
    await convert(node);
    assert(!readFileSync(largeFile(node.folder)).includes(before.subarray(0, 16)));
    await node.start();
    await assertPlanted(node);
  });
});

test("a cluster is converted under load, and then repairs corruption", async (t) => {
  const [scope, written] = [Scope.of(t), []];
  writeKeys(scope, secret());
  const nodes = await startServers(scope, 3, { flags: ["--registry-dir=registry", "--capacity=1G"] });
  await plant(nodes[0]);
  const load = new Balancer(nodes, (node) => {
    written.push(`${BUCKET}/${written.length}`);
    return node.put(written.at(-1), written.at(-1));
  });
  const putEncrypted = () => s3(nodes[2]).send("PUT", `/${BUCKET}/sse`, { headers: { [SSE]: "AES256" } });
  for (const [at, node] of nodes.entries()) {
    assert.equal((await putEncrypted()).outcome, "501 NotImplemented");
    await load.restart(node, () => convert(node));
    const encrypted = (await node.cli.status()).nodes.filter((other) => other.encrypted).map((other) => other.client_url);
    assert.deepEqual(encrypted.sort(), nodes.slice(0, at + 1).map(({ url }) => url).sort());
  }
  await load.stop();
  assert.equal((await putEncrypted()).headers[SSE], "AES256");
  await (await Server.create(scope, "node-1")).assertRefusesToStart(/was converted/);

  const victim = nodes.find(({ folder }) => partLinks(folder).length > 0);
  const paths = [...(await untilInBins(victim.folder, largeFiles)), ...(await untilInBins(victim.folder, partLinks))];
  const starts = () => paths.map((path) => readFileSync(path).toString("hex", 0, 64)).join();
  const intact = starts();
  for (const path of paths) writeFileSync(path, "corrupt", { flag: "r+" });
  await victim.cli.run("cluster", "scrub");
  await until("the files are repaired", () => starts() === intact);
  await assertPlanted(victim);
  for (const name of written) assert.equal((await victim.object("GET", name)).text, name);
  await stopAll(nodes);
  assert.deepEqual(nodes.flatMap(({ folder }) => readable(folder)), []);
});

test("several disks are converted, and an emptied one is refilled encrypted", async (t) => {
  const [scope, key] = [Scope.of(t), secret()];
  const node = await Server.create(scope, "machine");
  const flags = ["serve", ...QUICK, "--allow-shared-device", "--state-dir=state", "--wave=1024", "--join-delay-s=1", "--lease-ttl-s=2"];
  // Each further disk takes the next peer port, so they get a loopback address of their own.
  flags.push(`--client-listen=${node.address}`, `--peer-listen=127.93.${node.port >> 8}.${node.port & 255}:${node.port}`);
  async function start(...more) {
    node.program = scope.spawn("machine", binary, [...flags, ...more]);
    await untilServing(node.program, `${node.url}/readyz`);
    await node.cli.run("cluster", "wait", "--nodes=3", "--timeout=2m");
  }
  await start("--data-dirs=a,b,c");
  await plant(node);
  await node.stop();
  writeKeys(scope, key);
  for (const folder of ["a", "b", "c"]) await convert({ scope, folder, flags: [] }, `new/${folder}`);
  const [folder, encrypted] = [join(scope.folder, "new"), ["--data-dirs=new/a,new/b,new/c", KEY]];
  for (const path of files(join(folder, "a"))) if (basename(path) !== "holdfast-disk") rmSync(path);

  const before = fingerprint(folder);
  writeKeys(scope, secret());
  assertFails(await attempt(scope, binary, ...flags, ...encrypted), /another key/);
  assert.deepEqual(fingerprint(folder), before);
  writeKeys(scope, key);
  await start(...encrypted);
  await assertPlanted(node);
  await node.stop("SIGKILL");
  assert(largeFile(join(folder, "a")));
  assert.deepEqual([...readable(folder), ...readable(join(scope.folder, "state"))], []);
});
