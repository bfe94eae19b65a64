// A multipart upload continues on another node after kill -9.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { watch } from "node:fs";
import { basename } from "node:path";
import { test } from "node:test";

import { isUploadFile, uploadFiles } from "../harness/upload-files.mjs";
import { until } from "../harness/wait.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { addPart, assertAbsent, assertBytes, MIB, multipartEtag, uploadParts } from "./harness/objects.mjs";

test("crashes", async (t) => {
  const cluster = await Cluster.start(t, { nodes: 3 });
  const Bucket = await cluster.createBucket("crashes");
  const [node] = cluster.nodes;
  const [doomed, second, third] = [cluster.sdk(0, { maxAttempts: 1 }), cluster.sdk(1), cluster.sdk(2)];
  const parts = [5 * MIB + 1, 6 * MIB + 12_345, MIB - 7].map((size) => randomBytes(size));

  async function completeElsewhere(upload) {
    // The second call is a retry after a lost response.
    for (const s3 of [second, third]) {
      assert.equal((await s3.completeMultipartUpload({ ...upload, IfNoneMatch: "*" })).ETag, multipartEtag(parts));
    }
    await assertBytes(third, upload, Buffer.concat(parts));
    assert.equal((await third.listMultipartUploads({ Bucket })).Uploads, undefined);
  }

  await t.test("between unaligned parts that arrive out of order", async () => {
    const upload = await uploadParts(doomed, { Bucket, Key: "between" }, []);
    await addPart(doomed, upload, 10_000, parts[2]);
    await addPart(doomed, upload, 2, parts[0]);
    await addPart(doomed, upload, 7, "to be replaced");
    node.signal("SIGKILL");
    await addPart(second, upload, 7, parts[1]);
    assert.deepEqual((await third.listParts(upload)).Parts.map(({ Size }) => Size), parts.map(({ length }) => length));
    await assertAbsent(third, upload);
    await completeElsewhere(upload);
  });

  await t.test("during Complete", async (t) => {
    let attempt = 0;
    await until("a kill interrupts Complete", async () => {
      await node.stop();
      await node.start();
      const upload = await uploadParts(second, { Bucket, Key: `during-${attempt++}` }, parts);
      await cluster.cli.untilHealthy();
      // The next file to appear is the object's. The known ones only leave for their bins.
      const known = uploadFiles(cluster.path("node-2")).map((path) => basename(path));
      const watcher = watch(cluster.path("node-2/incoming"), (_, name) => isUploadFile(name) && !known.includes(name) && node.signal("SIGKILL"));
      t.after(() => watcher.close());
      const [{ reason }] = await Promise.allSettled([doomed.completeMultipartUpload({ ...upload, IfNoneMatch: "*" })]);
      watcher.close();
      await completeElsewhere(upload);
      return reason?.code === "ECONNRESET";
    });
  });
});
