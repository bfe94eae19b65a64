// The nginx and Caddy recipes in docs/deploy. Each of PROBES also runs on a bare nginx, to show that it detects its fault.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { get } from "node:http";
import { buffer } from "node:stream/consumers";
import { gzipSync } from "node:zlib";

import { startCaddy } from "../../harness/caddy.mjs";
import { caddyRecipe, GZIP, proxyPass, recipe } from "./configurations.mjs";
import { BUCKET, deploy } from "./deployment.mjs";
import { assertSameBytes } from "./expectations.mjs";
import { call } from "./page-api.mjs";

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
    await assertPlainHttp(url);
  },

  async "cli-recipe"(test) {
    await assertRoundTrip((await deploy(test, { proxy: recipe("grpc") })).cli());
  },

  async "caddy-recipe"(test) {
    const options = { start: startCaddy, proxy: caddyRecipe, prefix: "/storage", isCluster: true };
    const { link, nodes, cli, openApp, assertStored } = await deploy(test, options);
    await assertPlainHttp(link.url);
    await assertRoundTrip(cli());

    const page = await openApp();
    nodes[2].signal("SIGKILL");
    const files = [10, 800_000, 3_000_000].map((size) => ({ key: `file-${size}`, size }));
    const puts = await call(page, "put", files);
    await assertStored(puts);
    assertSameBytes(await call(page, "get", files), puts);
    assertSameBytes(await call(page, "getByUrl", files), puts);
  },
};

export const variants = {
  async "without-recipe"(test) {
    const { url } = await deploy(test, { proxy: proxyPass(GZIP, "/storage") });
    for (const { probe, without } of PROBES) {
      assert.deepEqual([probe.name, await probe(`${url}/storage/o/${BUCKET}`)], [probe.name, without]);
    }
  },
};

async function assertPlainHttp(origin) {
  for (const bucketUrl of [`${origin}/o/root`, `${origin}/storage/o/prefixed`]) {
    for (const { probe, withRecipe } of PROBES)
      assert.deepEqual([probe.name, await probe(bucketUrl)], [probe.name, withRecipe]);
    await assertEncodingKept(`${bucketUrl}/encoded`);
  }
}

/** Reads with node:http, which neither sends Accept-Encoding nor decodes the body. */
async function assertEncodingKept(url) {
  const bytes = gzipSync("text");
  await put(url, bytes, { "content-encoding": "gzip" });
  const response = await new Promise((resolve, reject) => get(url, resolve).on("error", reject));
  assert.deepEqual(await buffer(response), bytes);
}

async function assertRoundTrip(cli) {
  const bytes = randomBytes(3_000_000);
  await cli.put(`${BUCKET}/large`, bytes);
  assert(bytes.equals(await cli.get(`${BUCKET}/large`)));
}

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
