// The files of large objects move into the bins of `bodies/`. A move takes 10 s to begin, so these tests wait side by side.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, renameSync, watch } from "node:fs";
import { basename, join } from "node:path";
import { describe, test } from "node:test";

import { assertPlanted, BUCKET, convert, KEY, QUICK, readable, secret, startPlanted, writeKeys } from "../encryption/folders.mjs";
import { Scope } from "../harness/scope.mjs";
import { MIB, Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { isInBin, partLinks, untilInBins, uploadFiles, walkUploadPaths } from "../harness/upload-files.mjs";
import { until, within } from "../harness/wait.mjs";
import { checkSample, hasJoinedUpload, unpackSample } from "../released/sample.mjs";

/** Shortens the 30 s for which a deleted object's file stays. */
const SHORT_EXPIRY = "--upload-expiry-s=2";
const PLAIN_OBJECTS = 8;

const legacyDirectories = ({ folder }) => ["uploads", "joined"].map((name) => join(folder, name));

describe("binning", { concurrency: true }, () => {
  for (const name of ["plain", "encrypted"]) {
    test(`the ${name} folder of 0.3.0 migrates over a kill, and serves throughout`, async (t) => {
      const { node, sample } = await unpackSample(Scope.of(t), name);
      await startUntilChange(node, node.folder, (entry) => entry === "bodies");
      await assertMigrates(node, () => checkSample(sample, node));
      assert(hasJoinedUpload(node));
    });
  }

  // The archive of 0.3.0 has no plain large object. Only the directory of such a file differs between the releases.
  test("plain files in uploads/ migrate over a kill", async (t) => {
    const node = await Server.start(Scope.of(t), "node", { flags: QUICK });
    const bodies = Array.from({ length: PLAIN_OBJECTS }, () => randomBytes(MIB + 1));
    for (const [key, body] of bodies.entries()) await node.put(`b/${key}`, body);
    const paths = await untilInBins(node.folder);
    await node.stop();
    const [uploads] = legacyDirectories(node);
    for (const directory of legacyDirectories(node)) mkdirSync(directory, { recursive: true });
    for (const path of paths) renameSync(path, join(uploads, basename(path)));

    await startUntilChange(node, uploads, () => true);
    await assertMigrates(node, async () => {
      for (const [key, body] of bodies.entries()) assert((await node.object("GET", `b/${key}`)).bytes.equals(body), `object ${key}`);
    });
    assert.deepEqual(uploadFiles(node.folder).sort(), paths.sort());
  });

  test("`folder encrypt` converts the bins of a plain folder, and of an encrypted one", async (t) => {
    const scope = Scope.of(t);
    writeKeys(scope, secret());
    const node = await startPlanted(scope, "node");
    await untilInBins(node.folder);
    for (const target of ["encrypted", "encrypted-again"]) {
      await node.stop();
      await convert(node, target);
      assert(hasJoinedUpload(node));
      assert([...walkUploadPaths(node.folder)].every(isInBin));
      assert.deepEqual(readable(node.folder), []);
      await node.start();
      await assertPlanted(node);
    }
  });

  // A kill leaves the deletes in the WAL. A stop writes a checkpoint, which leaves them in the index.
  for (const signal of ["SIGKILL", "SIGTERM"]) {
    test(`deleted objects' files are freed after ${signal} and a restart`, async (t) => {
      const scope = Scope.of(t);
      writeKeys(scope, secret());
      const node = await startPlanted(scope, "node", KEY);
      const doomed = await untilInBins(node.folder);
      const body = randomBytes(MIB + 1);
      await node.put("b/kept", body);
      const [kept] = uploadFiles(node.folder).filter((path) => !doomed.includes(path));
      for (const name of ["large", "joined"]) {
        assert.equal((await node.object("DELETE", `${BUCKET}/planted-name-${name}`)).status, 204);
      }
      await node.stop(signal);
      assert(hasJoinedUpload(node) && partLinks(node.folder).length > 0, "the files were freed before the restart");

      await node.start(binary, SHORT_EXPIRY);
      await until("only the kept object has a file", () => [...walkUploadPaths(node.folder)].every((path) => basename(path) === basename(kept)));
      assert((await node.object("GET", "b/kept")).bytes.equals(body));
    });
  }
});

/** Starts the node, and kills it as soon as an entry of `directory` for which `isWanted` holds is created or removed. */
async function startUntilChange(node, directory, isWanted) {
  const watcher = watch(directory, (event, entry) => event === "rename" && isWanted(entry) && node.signal("SIGKILL"));
  node.scope.defer(() => watcher.close());
  const program = node.spawn();
  assert.equal(await within(120_000, "the node, which should begin to move its files,", program.exited), "SIGKILL", program.stderr);
  watcher.close();
}

/** Starts the node, and calls `check` while its legacy directories empty, and again after the start that removes them. */
async function assertMigrates(node, check) {
  await node.start(binary, SHORT_EXPIRY);
  await until("uploads/ and joined/ are empty", async () => {
    await check();
    return legacyDirectories(node).every((directory) => !existsSync(directory) || readdirSync(directory).length === 0);
  });
  await check();
  await node.stop("SIGKILL");
  await node.start();
  assert.deepEqual(legacyDirectories(node).filter(existsSync), []);
  await check();
}
