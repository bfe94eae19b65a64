// Plain HTTP through docs/deploy/nginx.conf. Each probe also runs without the recipe, to show that it detects its fault.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";

import { GZIP, proxyPass, recipe } from "./configurations.mjs";
import { BUCKET, deploy } from "./deployment.mjs";

const PROBES = [
  { probe: conditionalPut, withRecipe: "stored", without: "weak ETag refused" },
  { probe: largePut, withRecipe: 200, without: 413 },
  { probe: punctuatedMetadataNames, withRecipe: ["1", "2"], without: [null, null] },
  { probe: doubleSlashInKey, withRecipe: ["slash//a b?"], without: ["slash/a b?"] },
  // Last, because this 502 makes nginx consider all nodes failed for ten seconds.
  { probe: largeMetadata, withRecipe: 200, without: 502 },
];

export const scenarios = {
  async recipe(test) {
    const { url } = await deploy(test, { proxy: recipe("http") });
    for (const bucketUrl of [`${url}/o/root`, `${url}/storage/o/prefixed`]) {
      for (const { probe, withRecipe } of PROBES)
        assert.deepEqual([probe.name, await probe(bucketUrl)], [probe.name, withRecipe]);
    }
  },

  async "without-recipe"(test) {
    const { url } = await deploy(test, { proxy: proxyPass(GZIP, "/storage") });
    for (const { probe, without } of PROBES) {
      assert.deepEqual([probe.name, await probe(`${url}/storage/o/${BUCKET}`)], [probe.name, without]);
    }
  },

  async "cli-recipe"(test) {
    const cli = (await deploy(test, { proxy: recipe("grpc") })).cli();
    const bytes = randomBytes(3_000_000);
    await cli.put(`${BUCKET}/large`, bytes);
    assert(bytes.equals(await cli.get(`${BUCKET}/large`)));
  },
};

async function request(url, init) {
  const response = await fetch(url, init);
  return { status: response.status, headers: response.headers, body: Buffer.from(await response.arrayBuffer()) };
}

const put = (url, body, headers) => request(url, { method: "PUT", body, headers });

async function conditionalPut(bucketUrl) {
  const url = `${bucketUrl}/page.html`;
  await put(url, "<p>text</p>".repeat(200), { "content-type": "text/html" });
  const etag = (await request(url, { headers: { "accept-encoding": "gzip" } })).headers.get("etag");
  const { status } = await put(url, "new", { "if-match": etag });
  if (status === 200) return "stored";
  return etag.startsWith("W/") ? "weak ETag refused" : status;
}

async function largeMetadata(bucketUrl) {
  const url = `${bucketUrl}/metadata`;
  const value = encodeURIComponent("é".repeat(1022));
  await put(url, "body", { "x-holdfast-meta-note": value });
  const { status, headers } = await request(url);
  if (status === 200) assert.equal(headers.get("x-holdfast-meta-note"), value);
  return status;
}

async function largePut(bucketUrl) {
  const url = `${bucketUrl}/large`;
  const bytes = randomBytes(8_000_000);
  const { status } = await put(url, bytes);
  if (status === 200) assert(bytes.equals((await request(url)).body));
  return status;
}

async function punctuatedMetadataNames(bucketUrl) {
  const sent = { "x-holdfast-meta-a_b": "1", "x-holdfast-meta-a.b": "2" };
  await put(`${bucketUrl}/names`, "body", sent);
  const { headers } = await request(`${bucketUrl}/names`);
  return Object.keys(sent).map((name) => headers.get(name));
}

async function doubleSlashInKey(bucketUrl) {
  await put(`${bucketUrl}/slash//a%20b%3F`, "body");
  return JSON.parse((await request(`${bucketUrl}?prefix=slash`)).body).objects.map(({ key }) => key);
}
