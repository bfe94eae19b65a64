// The HAProxy recipe in docs/deploy with every kind of client: as it is, and with HTTP/2 to the nodes for all requests.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "node:test";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { Cli } from "../harness/cli.mjs";
import { startHaproxy } from "../harness/haproxy.mjs";
import { Scope } from "../harness/scope.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { FOLDER } from "./harness/clients.mjs";
import { Cluster, DOMAIN } from "./harness/cluster.mjs";
import { answers, MIB } from "./harness/objects.mjs";
import { send, Wire } from "./harness/wire.mjs";

const SCRIPT = join(FOLDER, "boto3_proxy.py");

test("haproxy", async (t) => {
  const cluster = await Cluster.start(t, { nodes: 3 });
  const pem = Buffer.concat(await Promise.all(["cert.pem", "key.pem"].map((name) => readFile(cluster.path("init", name)))));
  const proxies = [];
  for (const backend of ["h1", "h2"]) {
    const edit = (text) => text.replace("default_backend holdfast_h1", `default_backend holdfast_${backend}`);
    const haproxy = await startHaproxy(Scope.of(t), cluster.nodes, pem, edit);
    const proxy = { ...haproxy, backend, bucket: await cluster.createBucket(`haproxy-${backend}`) };
    proxies.push(proxy);
    for (const check of [boto3, signedRequests, plainHttp, grpc, grpcWeb, accessLog]) {
      await t.test(`${check.name} with ${backend} back ends`, () => check(cluster, proxy));
    }
  }
  await t.test("a client cannot choose its forwarded address or scheme", (t) => forwardedHeaders(Scope.of(t), pem));
  await t.test("one node is stopped", () => stoppedNode(cluster, proxies));
});

function boto3(cluster, { url, bucket }) {
  const { accessKeyId, secretAccessKey } = cluster.admin;
  return cluster.run("python3", SCRIPT, accessKeyId, secretAccessKey, "init/ca.pem", url, bucket);
}

async function signedRequests(cluster, { cleartextUrl, bucket }) {
  const wire = new Wire(cleartextUrl, cluster.admin);
  await answers(wire.send("PUT", `/${bucket}/a//b%20%2B`, { body: "meow" }), "200");
  const host = `${bucket}.${DOMAIN}:${new URL(cleartextUrl).port}`;
  assert.equal((await wire.send("GET", "/a//b%20%2B", { headers: { host } })).body, "meow");
}

async function plainHttp(cluster, { cleartextUrl, bucket }) {
  const metadata = Object.fromEntries(Array.from({ length: 64 }, (_, index) => [`x-holdfast-meta-a_b.${index}`, "c"]));
  // As long as the longest token.
  const headers = { ...bearer(cluster), "x-padding": "x".repeat(24 << 10) };
  const put = { body: "purr", headers: { ...headers, ...metadata } };
  await answers(send("PUT", `${cleartextUrl}/storage/o/${bucket}/c//d`, put), "200");
  const response = await answers(send("GET", `${cleartextUrl}/o/${bucket}/c//d`, { headers }), "200");
  assert.equal(response.body, "purr");
  for (const [name, value] of Object.entries(metadata)) assert.equal(response.headers[name], value);
}

async function grpc(cluster, { url, bucket }) {
  const flags = ["--endpoints-only", "--token-file=init/admin.key", "--ca=init/ca.pem"];
  const [cli, bytes] = [new Cli(cluster.scope, binary, url, flags), randomBytes(2 * MIB + 1)];
  await cli.put(`${bucket}/grpc`, bytes);
  assert(bytes.equals(await cli.get(`${bucket}/grpc`)));
}

async function grpcWeb(cluster, { cleartextUrl, bucket }) {
  const store = new Store({ endpoints: cleartextUrl, endpointsOnly: true, bucket, token: cluster.admin.secretAccessKey });
  const [prefix, bytes] = [`${randomBytes(4).toString("hex")}/`, randomBytes(2 * MIB + 1)];
  try {
    // A watch never ends, so this fails if the proxy buffers responses.
    for await (const { objects } of store.watch(prefix, { signal: AbortSignal.timeout(60_000) })) {
      if (objects.length > 0) break;
      await store.put(`${prefix}web`, bytes);
    }
    assert(bytes.equals(Buffer.from(await (await store.get(`${prefix}web`)).arrayBuffer())));
  } finally {
    await store.close();
  }
}

async function accessLog(cluster, { cleartextUrl, bucket, backend, program }) {
  const signedUrl = new Wire(cleartextUrl, cluster.admin).presign("PUT", `/${bucket}/logged`);
  const s3 = await answers(send("PUT", signedUrl), "200");
  const native = await answers(send("GET", `${cleartextUrl}/o/${bucket}/logged`), "401");
  for (const id of [s3.headers["x-amz-request-id"], native.headers["x-request-id"]]) {
    const line = new RegExp(`holdfast_${backend}/node-\\d \\d+ \\w+ \\S*/${bucket}/logged .*${id}`);
    await until(`the log has ${line}`, () => line.test(program.stdout));
  }
  assert.doesNotMatch(program.stdout, /\?|X-Amz-/);
}

async function forwardedHeaders(scope, pem) {
  const echo = createServer(({ headers }, response) => response.end(`${headers["x-forwarded-for"]} ${headers["x-forwarded-proto"]}`));
  await once(echo.listen(0, "127.0.0.1"), "listening");
  scope.defer(() => echo.close());
  const { cleartextUrl } = await startHaproxy(scope, Array(3).fill({ address: `127.0.0.1:${echo.address().port}` }), pem);
  const headers = { "x-forwarded-for": "127.0.0.9", "x-forwarded-proto": "https" };
  assert.equal((await send("GET", cleartextUrl, { headers })).body, "127.0.0.1 http");
}

async function stoppedNode(cluster, proxies) {
  const node = cluster.nodes[2];
  await node.stop();
  // These requests are never retried, and come before the health checks notice.
  for (const proxy of proxies) {
    for (const check of [signedRequests, plainHttp]) await check(cluster, proxy);
  }
  for (const proxy of proxies) {
    for (const check of [grpc, grpcWeb]) await check(cluster, proxy);
  }
  const isDown = ({ program }) => program.stdout.includes(`holdfast_h2/${node.name} is DOWN`);
  await until("the health checks notice", () => proxies.every(isDown));
}

function bearer(cluster) {
  return { authorization: `Bearer ${cluster.admin.secretAccessKey}` };
}
