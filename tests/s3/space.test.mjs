// Parts return their disk space. A node keeps a deleted object's file for 30 s, so these tests wait side by side.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { describe, test } from "node:test";

import { binary } from "../harness/settings.mjs";
import { uploadFiles } from "../harness/upload-files.mjs";
import { until } from "../harness/wait.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { assertBytes, MIB, uploadParts } from "./harness/objects.mjs";

const PART = randomBytes(2 * MIB);

describe("files are deleted", { concurrency: true }, () => {
  test("after Abort and Complete, but not after tagging", async (t) => ended(await Cluster.start(t)));
  test("after an upload is abandoned", async (t) => abandoned(await Cluster.start(t)));
});

async function ended(cluster) {
  const [s3, Bucket] = [cluster.sdk(), await cluster.createBucket("space")];
  const completed = await uploadParts(s3, { Bucket, Key: "completed" }, [PART]);
  const aborted = await uploadParts(s3, { Bucket, Key: "aborted" }, [PART, PART]);
  await untilFiles(cluster, 3);
  await s3.completeMultipartUpload(completed);
  await s3.putObjectTagging({ ...completed, Tagging: { TagSet: [{ Key: "a", Value: "b" }] } });
  await cluster.sdk(1).abortMultipartUpload(aborted);
  await untilFiles(cluster, 1);
  await assertBytes(s3, completed, PART);
  await assert.rejects(s3.listParts(aborted), { name: "NoSuchUpload" });
}

async function abandoned(cluster) {
  const upload = await uploadParts(cluster.sdk(), { Bucket: await cluster.createBucket("space"), Key: "left" }, [PART, PART]);
  await untilFiles(cluster, 2);
  // Set only now, so that the upload cannot expire while a slow machine writes it.
  await cluster.nodes[0].stop();
  await cluster.nodes[0].start(binary, "--upload-expiry-s=2");
  await untilFiles(cluster, 0);
  await assert.rejects(cluster.sdk(1).listParts(upload), { name: "NoSuchUpload" });
}

function untilFiles(cluster, count) {
  const hasCount = ({ folder }) => uploadFiles(folder).length === count;
  return until(`each node has ${count} upload files`, () => cluster.nodes.every(hasCount));
}
