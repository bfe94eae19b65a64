// A promotion that applies held deletes serves nothing that the source had deleted or replaced before them.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { MIB } from "../harness/server.mjs";
import { uploadFiles } from "../harness/upload-files.mjs";
import { anonymousStatus, Mirror, reversed, setBucket, startSites } from "./sites.mjs";

const KEY = "docs/report";
const NAME = { Bucket: "docs", Key: "report" };
const PRIVATE = "versioning = true";
const PUBLIC = "versioning = true\npublic_read = true";
const APPLY = ["--promote", "--held-deletes=apply"];

const objectIds = async ({ s3 }) => (await s3.listObjectVersions({ Bucket: "docs" })).Versions.map((version) => version.VersionId);

test("a delete marker that waits behind a held delete", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  await setBucket(a, "docs", PRIVATE);
  const secret = await a.s3.putObject({ ...NAME, Body: "secret" });
  await mirror.pass();
  await mirror.exits(0, "--promote");
  await a.put(KEY, "never crossed");
  await b.object("DELETE", KEY);
  await setBucket(b, "docs", PUBLIC);
  const back = reversed(a, b);
  assert.equal((await back.pass(1, "--overwrite", "--max-deletes=0")).held_deletes, 1);

  assert.match(await back.exits(4, ...APPLY), /--loosen-settings/);
  for (const flags of [["--dry-run"], []]) {
    assert.match(await back.exits(0, ...APPLY, "--loosen-settings", ...flags), /docs\/report gets a delete marker/);
  }
  assert.equal(await anonymousStatus(a, KEY), 404);
  assert.deepEqual(await objectIds(a), [secret.VersionId]);
  await a.put(KEY, "after the promotion");
  assert.equal(await anonymousStatus(a, KEY), 200);
});

test("a newer write that waits behind the held delete of the current version", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  await a.put(KEY, "null");
  await setBucket(a, "docs", PRIVATE);
  const secret = await a.s3.putObject({ ...NAME, Body: "secret" });
  const { VersionId } = await a.s3.putObject({ ...NAME, Body: "redacted" });
  await setBucket(a, "docs", PUBLIC);
  await a.s3.putBucketVersioning({ Bucket: "docs", VersioningConfiguration: { Status: "Suspended" } });
  await mirror.pass();
  await a.put(KEY, "redacted again");
  await a.s3.deleteObject({ ...NAME, VersionId });
  await mirror.exits(1, "--max-deletes=0");

  await mirror.exits(0, ...APPLY);
  assert.equal(await anonymousStatus(b, KEY), 404);
  assert.deepEqual(await objectIds(b), [secret.VersionId]);
});

test("a held delete outlasts the comparisons that fail for its key", async (t) => {
  const [a, b] = await startSites(Scope.of(t));
  const mirror = new Mirror(a.scope, a, b);
  await setBucket(a, "docs", PRIVATE);
  const harmless = await a.s3.putObject({ ...NAME, Body: "harmless" });
  const { VersionId } = await a.s3.putObject({ ...NAME, Body: "secret" });
  await mirror.pass();
  await a.s3.deleteObject({ ...NAME, VersionId });
  await setBucket(a, "docs", PUBLIC);
  await mirror.exits(1, "--max-deletes=0");

  const body = randomBytes(MIB + 1);
  await a.put(KEY, body);
  await a.stop();
  const path = uploadFiles(a.folder).find((path) => readFileSync(path).includes(body.subarray(0, 32)));
  const bytes = readFileSync(path);
  bytes[500_000] ^= 1;
  writeFileSync(path, bytes, { flag: "r+" });
  await a.start();
  for (let round = 0; round < 2; round++) assert.equal((await mirror.pass(1, "--max-deletes=0")).failures, 1);

  assert.match(await mirror.exits(4, "--promote"), /has 1 held deletes/);
  await mirror.exits(0, ...APPLY);
  assert.deepEqual(await objectIds(b), [harmless.VersionId]);
});
