// Every route through nginx's cache, with credentials and then without. A route in the sources without a row fails the suite.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { read } from "../docs/markdown.mjs";
import { startNginx } from "../harness/nginx.mjs";
import { freePort } from "../harness/ports.mjs";
import { bearer } from "../harness/secured-node.mjs";
import { noise } from "../images/pictures.mjs";
import { encode } from "../limits/protobuf.mjs";
import { STANDARD_RPCS } from "../limits/routes.mjs";
import { RPCS } from "../limits/schema.mjs";
import { assertEveryCallHasRow, Bucket, MATRIX, NAME, requestOf } from "./harness/calls.mjs";
import { Cluster, DOMAIN } from "./harness/cluster.mjs";
import { answers, MIB, uploadParts } from "./harness/objects.mjs";
import { OK, rpc, sendMessage, UNAUTHENTICATED, validFields } from "./harness/rpc.mjs";
import { encodeForm, send, Wire } from "./harness/wire.mjs";

const CacheControl = "public, max-age=600, s-maxage=600";
/** What each private picture says about caching. */
const STORED = { plain: {}, fresh: { CacheControl }, dated: { Expires: new Date("2199-01-01") } };
const PROBES = ["/readyz", "/minio/health/ready", "/minio/health/cluster", "/minio/health/cluster/read"];
/** For each `Route` that is not gRPC: a request, and its outcomes with and without credentials. */
const ROUTES = {
  Plain: [
    ...Object.keys(STORED).flatMap((key) => ["", "?download", "?width=8"].map((query) => [`GET /o/private/${key}${query}`, "200", "401"])),
    ...["HEAD /o/private/fresh", "GET /o/private/large", "GET /o/private", "PUT /o/private/new"].map((line) => [line, "200", "401"]),
    ["DELETE /o/private/new", "204", "401"],
    ["GET /o/private/absent", "404", "401"],
    ["GET /o", "400", "400"],
    ["GET /o/", "400", "400"],
    ["GET /_s/", "400", "400"],
  ],
  // tus has no GET. An upload's life has a test of its own.
  Tus: ["/_tus", "/_tus/"].map((path) => [`GET ${path}`, "412", "412"]),
  Health: ["/healthz", "/minio/health/live"].map((path) => [`GET ${path}`, "200", "200"]),
  Ready: PROBES.map((path) => [`GET ${path}`, "200", "200"]),
  Metrics: [["GET /metrics", "200", "401"]],
  MinioAdmin: ["v3", "v4"].map((version) => [`GET /minio/admin/${version}/`, "400", "403"]),
  // Routed by host, so it has a test of its own.
  Site: [],
  Page: [["GET /", "200", "200"]],
};

test("caches", async (t) => {
  const cluster = await Cluster.start(t);
  const [s3, Body] = [cluster.sdk(), await noise(16, 16).png().toBuffer()];
  const [url] = await Promise.all([
    startCaches(cluster),
    cluster.setBucket("public", 'public_read = true\ncors_origins = ["https://app.test"]'),
    ...[Bucket, "private"].map((name) => cluster.createBucket(name)),
  ]);
  for (const [Key, stored] of Object.entries(STORED)) await s3.putObject({ Bucket: "private", Key, Body, ContentType: "image/png", ...stored });
  await s3.putObject({ Bucket: "private", Key: "large", Body: Buffer.alloc(MIB + 1), CacheControl });

  await t.test("every route has a row", () => {
    assertEveryCallHasRow();
    const source = read("node/http/src/route.rs");
    assert.deepEqual(source.match(/enum Route \{.*?^\}/ms)[0].match(/(?<=^ {4})\w+/gm), ["Objects", "OtherGrpc", ...Object.keys(ROUTES)]);
    const paths = source.match(/fn route\(.*?^\}/ms)[0].match(/(?<=")\/(?!holdfast\.v1\.|grpc\.)[^"]*/g);
    assert.deepEqual(paths.filter((path) => !Object.values(ROUTES).flat(2).includes(`GET ${path}`)), []);
  });

  await t.test("a public object is cached, for each origin apart", async () => {
    await s3.putObject({ Bucket: "public", Key: "cat", Body, ContentType: "image/png", CacheControl });
    for (const path of ["/public/cat", "/o/public/cat", "/o/public/cat?width=64"]) {
      const get = (origin) => send("GET", url + path, { headers: { origin } });
      await uncached(get("https://app.test"), "200");
      assert.match((await get("https://app.test")).headers["x-cache"], /HIT/);
      await uncached(get("https://other.test"), "403");
    }
  });

  await t.test("a website ignores credentials, so no cache gets a private object", async () => {
    const host = "site.localhost";
    await cluster.setBucket("site", `website.domains = ["${host}"]`);
    await s3.putObject({ Bucket: "site", Key: "cat", Body, CacheControl });
    for (const token of [cluster.admin.secretAccessKey, undefined]) {
      const { outcome, headers } = await send("GET", `${url}/cat`, { headers: { host, ...bearer(token) } });
      assert.equal(outcome, "401");
      assert.doesNotMatch(headers["x-cache"], /HIT/);
    }
  });

  await ofHttp(t, cluster, url);
  await ofRpcs(t, cluster, url);
  await ofS3(t, cluster, url);
});

/** Two in a row, so that a request tests both: one keeps what it is told to, and one all that it is not told not to. */
async function startCaches({ scope, urls }) {
  const [front, back] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  // A HEAD that became a GET would lose its signature.
  await startNginx(scope, scope.folder, `proxy_cache_path cache keys_zone=all:1m;
    proxy_cache all; proxy_cache_convert_head off; proxy_cache_key $server_port$request_method$host$request_uri;
    proxy_http_version 1.1; proxy_set_header Host $http_host; add_header x-cache $upstream_cache_status always;
    server { listen ${front}; location / { proxy_pass http://${back}; } }
    server { listen ${back}; location / { proxy_pass ${urls[0]}; proxy_pass_header X-Accel-Buffering; proxy_cache_valid any 1h; proxy_cache_methods POST; } }`);
  return `http://${front}`;
}

/** Asserts that the node itself has answered, with an outcome that the pattern `expected` begins. */
async function uncached(request, expected) {
  const { outcome, headers, lines, body } = await request;
  assert.match(`${outcome} ${body.slice(0, 300)}`, new RegExp(`^(${expected}) `));
  assert.doesNotMatch(headers["x-cache"] ?? "", /HIT/);
  assert.equal(lines.vary?.length, 1, `Vary: ${lines.vary}`);
  assert.match(headers.vary, /\borigin\b/);
  return headers;
}

async function ofHttp(t, cluster, url) {
  const token = cluster.admin.secretAccessKey;
  for (const [line, signed, anonymous] of Object.values(ROUTES).flat()) {
    await t.test(line, async () => {
      const [method, path] = line.split(" ");
      await uncached(send(method, url + path, { headers: bearer(token) }), signed);
      await uncached(send(method, url + path), anonymous);
    });
  }

  await t.test("each request of a tus upload reaches the node", async () => {
    const version = { "tus-resumable": "1.0.0" };
    const signed = { ...version, ...bearer(token) };
    const creation = { "upload-length": "2", "upload-metadata": `bucketName ${btoa("private")},objectName ${btoa("tus")}` };
    const { location } = await uncached(send("POST", `${url}/_tus`, { headers: { ...creation, ...signed } }), "201");
    await uncached(send("POST", `${url}/_tus`, { headers: { ...creation, ...version } }), "401");
    const upload = url + new URL(location, url).pathname;
    for (const offset of ["0", "1"]) {
      assert.equal((await uncached(send("HEAD", upload, { headers: signed }), "200"))["upload-offset"], offset);
      await uncached(send("HEAD", upload, { headers: version }), "401");
      const headers = { ...signed, "upload-offset": offset, "content-type": "application/offset+octet-stream" };
      await uncached(send("PATCH", upload, { headers, body: "x" }), "204");
    }
  });

  await t.test("preflights", async () => {
    const headers = { origin: "https://app.test", "access-control-request-method": "GET" };
    for (const path of ["/private/fresh", "/o/private/fresh"]) await uncached(send("OPTIONS", url + path, { headers }), "200");
  });

  await t.test("each use of a link reaches the node", async (t) => {
    const [store, wire] = [new Store({ bucket: "private", endpoints: cluster.urls, token }), new Wire(url, cluster.admin)];
    t.after(() => store.close());
    const signer = await store.signer("");
    for (const key of Object.keys(STORED)) {
      const [info, links] = [await store.head(key), [wire.presign("GET", `/private/${key}`), wire.presignV2("GET", `/private/${key}`)]];
      for (const options of [{}, { width: 8 }]) {
        links.push(signer.url(info, options), await store.signedUrl(key, options), (await store.shares.create(info, options)).url);
      }
      for (const { pathname, search } of [...links, ...links].map((link) => new URL(link))) {
        await uncached(send("GET", url + pathname + search), "200");
        await uncached(send("GET", url + pathname), "401|403");
      }
    }
  });
}

async function ofRpcs(t, cluster, url) {
  const signed = { ...bearer(cluster.admin.secretAccessKey), "x-holdfast-attributes": "1" };
  for (const { name } of RPCS) {
    await t.test(name, async () => {
      const isRead = /\/(Get|Head|List(?!Deliveries)|Status|Export|Watch)/.test(name);
      const values = validFields(name, "private", isRead || name === "Shares/Create" ? "fresh" : "scratch");
      const isForUsers = /Grants\/(Accept|Received)/.test(name);
      // A change of something absent may fail, but not as forbidden, unimplemented or unauthenticated.
      const headers = await uncached(rpc(url, name, values, signed), isRead ? OK : isForUsers ? "grpc 7" : "grpc [0359]");
      assert.match(headers["cache-control"], /no-store/);
      // Batches and watches refuse each item, and the topology is public.
      const isOpen = /Many|Watch|WhoAmI/.test(name) || name === "Cluster/Topology";
      await uncached(rpc(url, name, values), isOpen ? "grpc [07]" : UNAUTHENTICATED);
    });
  }
  for (const [name, message] of STANDARD_RPCS) {
    await t.test(name, async () => {
      // nginx would buffer an endless response.
      const [sent, outcome] = name.endsWith("Watch") ? [encode([[1, "absent"]]), "grpc 5"] : [message, OK];
      for (const headers of [signed, {}]) await uncached(sendMessage(`${url}/${name}`, sent, headers), outcome);
    });
  }
}

async function ofS3(t, cluster, url) {
  const [s3, wire] = [cluster.sdk(), new Wire(url, cluster.admin)];
  await s3.putObject({ Bucket, Key: "ann/source", Body: "source" });
  for (const [call, { error, needsUpload }] of Object.entries(MATRIX)) {
    await t.test(call, async () => {
      await s3.putObject({ ...NAME, Body: "old", CacheControl });
      const { method, path, ...signed } = await requestOf(wire, call, needsUpload ? await uploadParts(s3, NAME, ["part"]) : NAME);
      const headers = await uncached(send(method, url + path, signed), error ? `\\d+ ${error}` : "20[04]");
      const { authorization, ...unsigned } = signed.headers;
      const anonymous = authorization ? { ...signed, headers: unsigned } : await encodeForm({ key: NAME.Key }, "new");
      // Without a signature, "/" is the console.
      const refusal = await uncached(send(method, url + path, anonymous), call === "listBuckets" ? "200" : "403");
      assert.equal(headers["cache-control"], /^(get|head)Object$/.test(call) ? CacheControl : "no-store");
      if (call !== "listBuckets") assert.equal(refusal["cache-control"], "no-store");
    });
  }

  await t.test("a signed call of MinIO's admin API", async () => {
    const path = "/minio/admin/v3/list-canned-policies";
    await uncached(wire.send("GET", path), "200");
    await uncached(send("GET", url + path), "403");
  });

  await t.test("other S3 reads, also by virtual host", async () => {
    for (const rest of [...Object.keys(STORED), "large", "fresh?partNumber=1", "fresh?versionId=null", "absent", ""]) {
      for (const [path, headers] of [[`/private/${rest}`], [`/${rest}`, { host: `private.${DOMAIN}` }]]) {
        await uncached(wire.send("GET", path, { headers }), rest === "absent" ? "404" : "20[06]");
        await answers(send("GET", url + path, { headers }), "403 AccessDenied");
      }
    }
  });
}
