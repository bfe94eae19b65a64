// Chromium uploads to presigned URLs from a page on another origin.

import assert from "node:assert/strict";
import { test } from "node:test";

import { PutObjectCommand } from "@aws-sdk/client-s3";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";

import { launchChromium } from "../harness/browsers.mjs";
import { serve } from "../browser/serve.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { assertAbsent, assertBytes } from "./harness/objects.mjs";
import { digest } from "./harness/wire.mjs";

test("cors", async (t) => {
  const cluster = await Cluster.start(t);
  const [s3, Bucket] = [cluster.sdk(), await cluster.createBucket("cors")];
  const [app, stranger] = [await serve(), await serve()];
  for (const site of [app, stranger]) t.after(() => site.close());
  const browser = await launchChromium(cluster.scope);
  const page = await browser.newPage();

  async function upload(site, Key) {
    await page.goto(site.url);
    const etag = await page.evaluate(async (url) => {
      const response = await fetch(url, { method: "PUT", body: new Blob(["meow"], { type: "image/png" }) });
      return response.headers.get("etag");
    }, await getSignedUrl(s3, new PutObjectCommand({ Bucket, Key })));
    assert.equal(etag, `"${digest("md5", "meow")}"`);
    assert.equal((await assertBytes(s3, { Bucket, Key }, "meow")).ContentType, "image/png");
  }

  await t.test("without rules, any page uploads and reads the ETag", () => upload(stranger, "default"));

  await t.test("with rules, only the listed origin does", async () => {
    const rule = { AllowedOrigins: [new URL(app.url).origin], AllowedMethods: ["PUT"], AllowedHeaders: ["*"], ExposeHeaders: ["ETag"] };
    await cluster.sdk(1).putBucketCors({ Bucket, CORSConfiguration: { CORSRules: [rule] } });
    await upload(app, "listed");
    await assert.rejects(upload(stranger, "unlisted"), /Failed to fetch/);
    await assertAbsent(s3, { Bucket, Key: "unlisted" });
  });
});
