// Conditional writes that race through different nodes.

import assert from "node:assert/strict";
import { test } from "node:test";

import { full } from "../harness/settings.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { answers, assertBytes, uploadParts } from "./harness/objects.mjs";

const WRITERS = 8;
const KEYS = full ? 1000 : 50;
const KEYS_IN_FLIGHT = 8;
const INCREMENTS = full ? 10 : 4;
const LOST = "412 PreconditionFailed";

test("races", async (t) => {
  const cluster = await Cluster.start(t, { nodes: 3 });
  const Bucket = await cluster.createBucket("races");
  const writers = Array.from({ length: WRITERS }, (_, index) => cluster.wire(index % 3));

  await t.test(`If-None-Match has one winner on each of ${KEYS} keys`, async () => {
    async function race(path) {
      const puts = writers.map((wire, index) => wire.send("PUT", path, { body: `${index}`, headers: { "if-none-match": "*" } }));
      const replies = await Promise.all(puts);
      const outcomes = replies.map(({ outcome }) => outcome);
      const report = replies.map(({ outcome, body }, index) => `${path} at node ${(index % 3) + 1}: ${outcome} ${body}`).join("\n");
      assert.deepEqual(outcomes.toSorted(), ["200", ...Array(WRITERS - 1).fill(LOST)], report);
      assert.equal((await writers[0].send("GET", path)).body, `${outcomes.indexOf("200")}`);
    }
    let next = 0;
    await Promise.all(Array.from({ length: KEYS_IN_FLIGHT }, async () => {
      while (next < KEYS) await race(`/${Bucket}/${next++}`);
    }));
  });

  await t.test("an If-Match counter loses no increment", async () => {
    const path = `/${Bucket}/counter`;
    await answers(writers[0].send("PUT", path, { body: "0" }), "200");
    await Promise.all(writers.map(async (wire) => {
      for (let done = 0; done < INCREMENTS; ) {
        const { body, headers } = await answers(wire.send("GET", path), "200");
        const { outcome } = await wire.send("PUT", path, { body: `${Number(body) + 1}`, headers: { "if-match": headers.etag } });
        if (outcome === "200") done++;
        else assert.equal(outcome, LOST);
      }
    }));
    assert.equal((await writers[1].send("GET", path)).body, `${WRITERS * INCREMENTS}`);
  });

  await t.test("If-None-Match has one winner among multipart uploads", async () => {
    const [name, clients] = [{ Bucket, Key: "parts" }, [0, 1, 2].map((index) => cluster.sdk(index))];
    const uploads = await Promise.all(clients.map((s3, index) => uploadParts(s3, name, [`${index}`])));
    const completions = clients.map((s3, index) => s3.completeMultipartUpload({ ...uploads[index], IfNoneMatch: "*" }));
    const outcomes = (await Promise.allSettled(completions)).map(({ reason }) => reason?.name ?? "won");
    assert.deepEqual(outcomes.toSorted(), ["PreconditionFailed", "PreconditionFailed", "won"]);
    await assertBytes(clients[0], name, `${outcomes.indexOf("won")}`);
  });
});
