// A multipart upload is written once, and its object then behaves as any other.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { test } from "node:test";

import { partLinks, untilInBins, uploadFiles, walkUploadPaths } from "../harness/upload-files.mjs";
import { until } from "../harness/wait.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { assertBytes, MIB, uploadParts } from "./harness/objects.mjs";

const PARTS = [5 * MIB + 7, 6_000_000, 1000].map((size) => randomBytes(size));
const WHOLE = Buffer.concat(PARTS);

test("joined parts", async (t) => {
  const cluster = await Cluster.start(t, { nodes: 3 });
  const [s3, name] = [cluster.sdk(), { Bucket: await cluster.setBucket("films", "versioning = true"), Key: "film" }];
  const upload = await uploadParts(s3, name, PARTS);
  const { VersionId } = await s3.completeMultipartUpload(upload);
  const hasJoined = (node) => uploadFiles(node.folder).some((path) => path.endsWith(".joined"));
  const joined = cluster.nodes.filter(hasJoined);

  await t.test("take no second copy", async () => {
    // A replica that lags may fetch a plain file instead.
    assert(joined.length >= 2);
    for (const node of joined) {
      const stats = Array.from(walkUploadPaths(node.folder), (path) => statSync(path, { throwIfNoEntry: false }) ?? []).flat();
      const sizes = new Map(stats.map(({ ino, size }) => [ino, size]));
      assert([...sizes.values()].reduce((sum, size) => sum + size) < 1.01 * WHOLE.length);
    }
    const { Body } = await s3.getObject({ ...name, Range: `bytes=${5 * MIB}-${5 * MIB + 20}` });
    assert.deepEqual(Buffer.from(await Body.transformToByteArray()), WHOLE.subarray(5 * MIB, 5 * MIB + 21));
  });

  await t.test("stay as an old version over a kill of all nodes", async () => {
    await s3.putObject({ ...name, Body: "newer" });
    await Promise.all(cluster.nodes.map((node) => node.stop("SIGKILL")));
    await Promise.all(cluster.nodes.map((node) => node.start()));
    await cluster.cli.untilHealthy();
    await assertBytes(cluster.sdk(), { ...name, VersionId }, WHOLE);
  });

  await t.test("are repaired by a scrub", async () => {
    for (const node of joined) await untilInBins(node.folder, partLinks);
    const linkOf = (node, part) => partLinks(node.folder).find((path) => readFileSync(path).subarray(0, part.length).equals(part));
    rmSync(linkOf(joined[0], PARTS[1]));
    writeFileSync(linkOf(joined[1], PARTS[0]), "corrupt", { flag: "r+" });
    await cluster.cli.run("cluster", "scrub");
    await until("both have their parts again", () => linkOf(joined[0], PARTS[1]) && linkOf(joined[1], PARTS[0]));
  });
});

test("a completion of eight parts reads at most 0.3 bytes per byte on each replica", async (t) => {
  const cluster = await Cluster.start(t, { nodes: 3 });
  const s3 = cluster.sdk();
  const name = { Bucket: await cluster.setBucket("films", ""), Key: "film" };
  const parts = Array.from({ length: 8 }, (_, at) => randomBytes(5 * MIB + (at < 7 ? 100_001 : -7)));
  const whole = Buffer.concat(parts);
  const upload = await uploadParts(s3, name, parts);
  await cluster.cli.untilHealthy();
  const readBytes = ({ program }) => Number(readFileSync(`/proc/${program.pid}/io`, "utf8").match(/^rchar: (\d+)/)[1]);
  const before = cluster.nodes.map(readBytes);
  await s3.completeMultipartUpload(upload);
  const shares = cluster.nodes.map((node, at) => (readBytes(node) - before[at]) / whole.length);
  assert(Math.max(...shares) <= 0.3, `${shares}`);
  await assertBytes(s3, name, whole);
});
