// Waits the ten minutes after which a user's multipart upload no longer holds their quota.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Issuer } from "../harness/issuer.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { MIB, uploadParts } from "./harness/objects.mjs";
import { assume } from "./harness/sts.mjs";

const PART = Buffer.alloc(5 * MIB);

test("an abandoned multipart upload gives way to the first write that needs its space", async (t) => {
  const [cluster, issuer, retries] = [await Cluster.start(t), new Issuer(), []];
  await issuer.register(cluster.cli);
  await cluster.setBucket("app", 'allow = [{ prefix = "users/{sub}/", verbs = ["read", "create", "replace"], quota = "10Mi" }]');
  for (let user = 0; user < 12; user++) {
    const client = cluster.sdk(0, { credentials: await assume(cluster.urls[0], issuer.token(`u${user}`)), maxAttempts: 1 });
    const [old, other] = ["old", "other"].map((name) => ({ Bucket: "app", Key: `users/u${user}/${name}` }));
    const put = () => client.putObject({ ...other, Body: PART });
    const abandoned = await uploadParts(client, old, [PART, PART]);
    await assert.rejects(put(), { name: "QuotaExceeded" });
    retries.push(async () => {
      await (user % 2 ? put() : client.completeMultipartUpload(await uploadParts(client, old, [PART, PART])));
      await assert.rejects(client.listParts(abandoned), { name: "NoSuchUpload" });
    });
  }
  await sleep(605_000);
  for (const retry of retries) await retry();
});
