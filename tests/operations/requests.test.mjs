// Finding a cause: a request's id leads to its log line and its trace, and neither holds a credential.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { createSecrets } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber, Server, startServers, USER_RULES } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { decode, decodeAll } from "../limits/protobuf.mjs";
import { send, Wire } from "../s3/harness/wire.mjs";

/** A busy machine must not add or change log lines. */
const NEVER_SLOW = "--slow-request-ms=600000";

const requestLines = (server) => server.log().filter(({ target }) => target === "node::requests");

/** Asserts that the line of a request has these fields. */
async function assertLogged(server, id, fields) {
  assert.ok(id, `no request id for ${JSON.stringify(fields)}`);
  const line = await server.untilLogged(({ request_id }) => request_id === id);
  assert.deepEqual(Object.fromEntries(Object.keys(fields).map((name) => [name, line[name]])), fields);
  return line;
}

const idOf = ({ headers }) => headers.get("x-request-id");

/** Receives OTLP over HTTP. The field numbers are those of OpenTelemetry's `trace.proto`. */
async function startCollector(scope) {
  const collector = { spans: [], bodies: [] };
  const repeated = (message, number) => decodeAll(message).flatMap(([field, value]) => (field === number ? [value] : []));
  const attributes = (message, number) =>
    Object.fromEntries(repeated(message, number).map(decode).map((pair) => [`${pair.get(1)}`, `${decode(pair.get(2)).get(1)}`]));
  const server = createServer(async (request, response) => {
    const body = await buffer(request);
    Object.assign(collector, { path: request.url, headers: request.headers }).bodies.push(body);
    for (const batch of repeated(body, 1)) {
      const node = attributes(decode(batch).get(1), 1)["service.instance.id"];
      for (const span of repeated(batch, 2).flatMap((scoped) => repeated(scoped, 2))) {
        const [trace, id, parent] = [1, 2, 4].map((number) => decode(span).get(number)?.toString("hex"));
        collector.spans.push({ node, trace, id, parent, attributes: attributes(span, 9) });
      }
    }
    response.end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  collector.close = () => server.close().closeAllConnections();
  scope.defer(collector.close);
  return Object.assign(collector, { url: `http://127.0.0.1:${server.address().port}` });
}

test("refusals and deletes are logged by default, at a bounded rate", async (t) => {
  const scope = Scope.of(t);
  const [server, issuer] = [await Server.start(scope, "node", { secrets: await createSecrets(scope), flags: [NEVER_SLOW] }), new Issuer()];
  await issuer.register(server.cli);
  await server.cli.run("bucket", "create", "b", await server.cli.file(`${USER_RULES}quota = 10`));
  const [token, key] = [issuer.token("ann"), await server.json("key", "create", "app")];
  await server.put("b/folder/1", "1");
  assert.deepEqual(requestLines(server), []);

  const anonymous = await server.object("GET", "b/folder/1", { token: null });
  await assertLogged(server, idOf(anonymous), { caller: "anonymous", key: "b/folder/1", code: "unauthenticated" });
  const forbidden = await server.object("PUT", 'b/"forged": 1', { token, body: "" });
  const { caller, cause } = await assertLogged(server, idOf(forbidden), { key: 'b/"forged": 1', code: "forbidden" });
  assert.match(caller, /ann/);
  assert.equal(cause, JSON.parse(forbidden.text).message);
  const tooMuch = await server.object("PUT", "b/users/ann/a", { token, body: "more than ten bytes" });
  await assertLogged(server, idOf(tooMuch), { caller, code: "quota-exceeded", level: "INFO" });

  const s3 = await new Wire(server.url, { accessKeyId: key.id, secretAccessKey: key.token }).send("GET", "/b/none");
  await assertLogged(server, s3.body.match(/(?<=<RequestId>)\w+/)[0], { method: "GetObject", key: "b/none", code: "NoSuchKey" });
  const { stderr } = await server.cli.attempt("get", "b/none");
  await assertLogged(server, stderr.match(/request id (\w+)/)?.[1], { key: "b/none", code: "not-found" });
  const store = new Store({ bucket: "b", endpoints: server.url, token });
  const denied = await store.watch("folder/")[Symbol.asyncIterator]().next().catch((error) => error);
  store.close();
  await assertLogged(server, denied.requestId, { method: "Watch/Watch", caller, code: "forbidden" });
  await server.cli.run("rm", "--recursive", "b/folder/");
  assert.equal((await server.untilLogged(({ deletes }) => deletes === 1)).caller, "root key");

  // Each line counts those that were suppressed before it, so all requests are accounted for.
  const before = requestLines(server).length;
  let sent = 0;
  const refuse = (path) => server.object("GET", path, { token: null }).then(() => sent++);
  await until("lines are suppressed", async () => {
    await forEachNumber(200, () => refuse("b/flood"));
    return requestLines(server).some(({ suppressed }) => suppressed > 0);
  });
  await until("all are counted", async () => {
    await refuse("b/last");
    await sleep(100);
    return requestLines(server).slice(before).reduce((sum, { suppressed = 0 }) => sum + 1 + suppressed, 0) === sent;
  });

  await forEachNumber(200, () => refuse("b/flood"));
  const others = await Promise.all([1, 2, 3, 4, 5].map(() => server.object("GET", "b/folder/1", { token })));
  for (const answer of others) await assertLogged(server, idOf(answer), { caller });
});

test("a slow or failed request's line says where the time went", async (t) => {
  const servers = await startServers(Scope.of(t), 3, { flags: ["--registry-dir=registry", "--slow-request-ms=100"] });
  const [server, ...peers] = servers;
  await server.put("b/k", "k");
  const signalPeers = (signal) => peers.map(({ program }) => program.kill(signal));

  signalPeers("SIGSTOP");
  const reading = server.object("GET", "b/k");
  await until("the read has arrived", async () => (await server.request("GET", "/healthz")).status === 200);
  await sleep(1000).then(() => signalPeers("SIGCONT"));
  const slow = await assertLogged(server, idOf(await reading), { message: "slow request", key: "b/k", code: "ok" });
  assert.ok(slow.storage_ms > 0 && slow.storage_ms <= slow.total_ms, JSON.stringify(slow));

  // It refreshes the settings, so the next put waits for the key's replicas and not for those.
  await server.put("b/k", "k");
  signalPeers("SIGSTOP");
  const lost = await server.object("PUT", "b/k", { body: "lost" });
  const { code, message } = JSON.parse(lost.text);
  assert.ok(lost.status >= 502);
  const failed = await assertLogged(server, idOf(lost), { level: "WARN", code, cause: message });
  assert.match(failed.peer, /^[0-9a-f]{32}$/);
});

test("a trace continues its caller's and spans the peers; no credential is logged or traced", async (t) => {
  const scope = Scope.of(t);
  const [collector, secrets, issuer] = [await startCollector(scope), await createSecrets(scope), new Issuer()];
  const flags = ["--registry-dir=registry", "--access-log", NEVER_SLOW, `--otlp-endpoint=${collector.url}`, "--otlp-headers=x-api-key=collector-secret%20%2C+%3D"];
  const servers = await startServers(scope, 3, { secrets, flags });
  const [server] = servers;
  await issuer.register(server.cli);
  await server.cli.run("bucket", "create", "b", await server.cli.file(USER_RULES));
  const [token, key] = [issuer.token("ann"), await server.json("key", "create", "app")];
  const s3 = new Wire(server.url, { accessKeyId: key.id, secretAccessKey: key.token });

  await server.put("b/k", "k");
  const [signed, presigned] = [(await server.cli.run("sign", "b/k")).trim(), s3.presign("GET", "/b/k")];
  for (const url of [signed, presigned]) {
    assert.equal((await send("GET", url)).outcome, "200");
    assert.match((await send("GET", url.replace("/b/k", "/b/other"))).outcome, /^40[13]/);
    for (const mangled of ["%3F", "&"]) assert.match((await send("GET", url.replace("?", mangled))).outcome, /^40[13]/);
    assert.match((await send("DELETE", url)).outcome, /^40[13]/);
  }
  assert.equal((await server.request("GET", `/o/b/k?token=${token}`, { token: null })).status, 401);
  assert.equal((await server.object("GET", "b/k", { token: `${key.token}0` })).status, 401);

  const [trace, parent] = [16, 8].map((bytes) => randomBytes(bytes).toString("hex"));
  const put = await server.object("PUT", "b/users/ann/a", { token, body: "a", headers: { traceparent: `00-${trace}-${parent}-01` } });
  await assertLogged(server, idOf(put), { message: "request", code: "ok", trace_id: trace });
  const spans = () => collector.spans.filter((span) => span.trace === trace);
  await until("the spans form one tree over all nodes", () => {
    const ids = [parent, ...spans().map(({ id }) => id)];
    return new Set(spans().map(({ node }) => node)).size === 3 && spans().every((span) => ids.includes(span.parent));
  });
  assert.equal(spans().find((span) => span.parent === parent).attributes["holdfast.request_id"], idOf(put));
  assert.deepEqual([collector.path, collector.headers["x-api-key"]], ["/v1/traces", "collector-secret ,+="]);

  const recorded = [...servers.map(({ program }) => program.stderr), ...collector.bodies].join();
  const signatures = [new URL(signed).searchParams.get("token"), new URL(presigned).searchParams.get("X-Amz-Signature")];
  for (const secret of [token, key.token, secrets.adminKey, "collector-secret", ...signatures]) {
    assert.ok(!recorded.includes(secret.slice(-16)), secret);
  }

  collector.close();
  await server.put("b/k", "without a collector");
  await server.untilLogged(({ message }) => message === "traces cannot be exported");
  await until("dropped spans are counted", async () => (await server.metric("spans_dropped_total")) > 0);
});

test("a delete whose URL names another version, or an S3 call, keeps the object", async (t) => {
  const server = await Server.start(Scope.of(t), "node");
  await server.put("b/k", "old");
  const { version } = JSON.parse((await server.request("GET", "/o/b")).text).objects[0];
  await server.put("b/k", "new");
  for (const [query, status] of [[`version=${version}`, 412], ["versionId=x", 400], ["tagging", 400], ["", 204]]) {
    assert.equal((await server.request("DELETE", `/o/b/k?${query}`)).status, status, query);
  }
});

test("a put whose URL names another version keeps the object", async (t) => {
  const server = await Server.start(Scope.of(t), "node");
  await server.put("b/k", "old");
  const { version } = JSON.parse((await server.request("GET", "/o/b")).text).objects[0];
  const put = async (body, headers) => (await server.request("PUT", `/o/b/k?version=${version}`, { body, headers })).status;
  assert.deepEqual([await put("none", { "if-none-match": "*" }), await put("new"), await put("stale")], [400, 200, 412]);
  assert.equal((await server.object("GET", "b/k")).text, "new");
});
