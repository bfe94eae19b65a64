// Which writes make which events, and what a request holds. Three secured nodes.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { connect } from "node:http2";
import { after, describe, test } from "node:test";

import { Webhook } from "standardwebhooks";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { createSecrets } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber, MIB, startServers, USER_RULES } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { BEGIN, BODY, call, END } from "../limits/grpc.mjs";
import { operationId } from "../limits/operation-id.mjs";
import { encode } from "../limits/protobuf.mjs";
import { bySequence, Hook } from "./harness/hook.mjs";

async function start(scope) {
  const secrets = await createSecrets(scope);
  const servers = await startServers(scope, 3, { secrets });
  const [server] = servers;
  const { cli } = server;
  const configure = async (bucket, settings) => cli.run("bucket", "set", bucket, await cli.file(settings));
  function store(bucket) {
    const opened = new Store({ bucket, endpoints: servers.map(({ url }) => url), token: secrets.adminKey });
    scope.defer(() => opened.close());
    return opened;
  }
  return { scope, servers, server, cli, configure, store };
}

const verify = (secret, { body, headers }) => new Webhook(secret).verify(body, headers);

describe("events", { concurrency: true }, async () => {
  const site = await start(Scope.of({ name: "events", after }));

  test("a request is signed, and describes the object", async () => {
    const hook = await Hook.create(site, "head");
    const key = 'grüße/"a" \\ 猫.txt';
    await site.server.put(`head/${key}`, "meow", { "content-type": "text/plain", "x-holdfast-meta-by": "ann", "cache-control": "no-store" });
    const [listed] = JSON.parse((await site.server.request("GET", "/o/head")).text).objects;
    await site.server.object("DELETE", `head/${key}`);
    const [created, deleted] = await hook.assertDelivers({ [key]: "created deleted" });

    for (const request of hook.receiver.requests) {
      assert.deepEqual([request.method, request.path, request.headers["content-type"]], ["POST", "/events", "application/json"]);
      assert.equal(verify(hook.secret, request).id, request.headers["webhook-id"]);
    }
    assert.equal(new Date(created.timestamp).toISOString(), created.timestamp);
    const { sequence, object, ...names } = created.data;
    assert.deepEqual(names, { hook: "head", bucket: "head", key, actor: "root" });
    assert.match(sequence, /^[0-9a-f]{80}$/);
    for (const field of ["version", "size", "content_type", "metadata", "headers", "hash", "modified_unix_ms"]) {
      assert.deepEqual(object[field], listed[field], field);
    }
    assert.equal(object.version_id, null);
    assert.deepEqual(deleted.data.object, object);
  });

  test("after a rotation, the new and the previous secret verify", async () => {
    const hook = await Hook.create(site, "rotated");
    const secrets = [hook.secret];
    for (const count of [1, 2]) {
      secrets.push((await hook.json("secret", "--rotate")).secret);
      await site.server.put(`rotated/${count}`, "x");
      await hook.delivered(count);
      for (const secret of secrets.slice(-2)) verify(secret, hook.receiver.requests.at(-1));
    }
    assert.throws(() => verify(secrets[0], hook.receiver.requests.at(-1)), /signature/i);
    assert.equal((await hook.json("secret")).secret, secrets[2]);
    assert.equal((await hook.json("test")).status, 204);
    assert.equal(verify(secrets[2], hook.receiver.requests.at(-1)).type, "hook.test");
    for (const { program } of site.servers) assert(!program.stderr.includes("whsec_"), "the log has a secret");
  });

  test("HTTP, gRPC and grpc-web writes of every size make events", async (t) => {
    const hook = await Hook.create(site, "fronts");
    const { server, cli } = site;
    const store = site.store("fronts");
    const expected = { streamed: "created", "many/a": "created replaced", "many/b": "created", copy: "created deleted", moved: "created", in: "created" };
    for (const size of [0, 600_000, 2 * MIB]) {
      const body = randomBytes(size);
      await Promise.all([server.put(`fronts/http/${size}`, body), cli.put(`fronts/cli/${size}`, body), store.put(`npm/${size}`, body)]);
      for (const front of ["http", "cli", "npm"]) expected[`${front}/${size}`] = size === 0 ? "created deleted" : "created";
    }
    await Promise.all([server.object("DELETE", "fronts/http/0"), cli.run("rm", "fronts/cli/0"), store.delete("npm/0")]);
    const session = connect(server.url);
    t.after(() => session.destroy());
    const parts = [[BEGIN, encode([[1, "fronts"], [2, "streamed"]])], [BODY, "x"], [END, ""]];
    await call(session, server.secrets.adminKey, "Streams/Put", parts.map((part) => encode([part])));
    await store.putMany(["many/a", "many/b"].map((key) => ({ key, body: key })));
    await store.setMetadata("many/a", { metadata: { by: "ann" } });
    await store.copy(`npm/${2 * MIB}`, "copy");
    await store.rename("copy", "moved");
    await cli.run("cp", "fronts/many/b", "elsewhere/out");
    await cli.run("mv", "elsewhere/out", "fronts/in");

    const latest = new Map((await hook.assertDelivers(expected)).map(({ data }) => [data.key, data.object]));
    for (const { key, size, hash } of await server.list("fronts")) {
      assert.deepEqual([key, latest.get(key).size, latest.get(key).hash], [key, size, hash]);
      assert.equal((await cli.get(`fronts/${key}`)).length, size, "the body must outlast the removal of its event");
    }
  });

  test("kinds follow the current object of a versioned key", async () => {
    const [hook] = await Promise.all([Hook.create(site, "kept"), site.configure("kept", "[lock]")]);
    const { server, cli } = site;
    const ids = async () => (await server.json("versions", "list", "kept/a")).map(({ version_id }) => version_id);
    for (const body of ["1", "22"]) await server.put("kept/a", body);
    const [second, first] = await ids();
    for (const flag of ["--hold", "--release"]) await cli.run("versions", "lock", "kept/a", flag);
    await cli.run("rm", "kept/a");
    await cli.run("trash", "undelete", "kept/a");
    await cli.run("versions", "restore", "kept/a", first);
    await cli.run("versions", "purge", "kept/a", first);
    await cli.run("versions", "purge", "kept/a", (await ids())[0]);
    await cli.run("versions", "purge", "kept/a", "--all");
    const events = await hook.assertDelivers({ a: "created replaced deleted created replaced replaced deleted" });
    assert.deepEqual(events.map(({ data }) => data.object.size), [1, 2, 2, 2, 1, 2, 2]);
    assert.deepEqual(events.slice(0, 3).map(({ data }) => data.object.version_id), [first, second, second]);
  });

  test("expiry makes events, with and without versions", async () => {
    const rule = '[[expire]]\nprefix = "tmp/"\nafter = "1s"';
    const buckets = { expiring: rule, "expiring-kept": `versioning = true\n${rule}\nversions_after = "1s"` };
    await Promise.all(Object.entries(buckets).map(async ([bucket, settings]) => {
      const hook = await Hook.create(site, bucket);
      await site.server.put(`${bucket}/tmp/a`, "x");
      await site.configure(bucket, settings);
      const [, expired] = await hook.assertDelivers({ "tmp/a": "created expired" });
      assert.equal(expired.data.actor, "expiry");
    }));
  });

  test("filters select by prefix, suffix and kind", async () => {
    const [pictures, removals] = await Promise.all([
      Hook.create(site, "pictures", { bucket: "filtered", flags: ["--prefix=in/", "--prefix=in/deep/", "--suffix=.jpg", "--suffix=.png", "--kinds=created"] }),
      Hook.create(site, "removals", { bucket: "filtered", flags: ["--kinds=replaced,deleted"] }),
    ]);
    await site.server.put("filtered-not/in/other.jpg", "x");
    for (const key of ["out/a.jpg", "in/a.txt", "in/a.JPG", "in/a.jpg", "in/a.jpg", "in/deep/b.png"]) await site.server.put(`filtered/${key}`, "x");
    await site.server.object("DELETE", "filtered/in/a.txt");
    await pictures.assertDelivers({ "in/a.jpg": "created", "in/deep/b.png": "created" });
    await removals.assertDelivers({ "in/a.jpg": "replaced", "in/a.txt": "deleted" });
    assert.notEqual(pictures.secret, removals.secret);
  });

  // All on one key, whose last event cannot be queued before the earlier ones.
  test("refused and repeated writes make no events", async () => {
    const [hook] = await Promise.all([Hook.create(site, "refusing"), site.configure("refusing", "max_size = 10")]);
    const repeated = { body: "x", headers: { "x-holdfast-op-id": operationId().toString("hex") } };
    const requests = [
      [404, "DELETE", {}],
      [200, "PUT", repeated],
      [200, "PUT", repeated],
      [412, "PUT", { headers: { "if-none-match": "*" } }],
      [412, "DELETE", { headers: { "if-match": '"other"' } }],
      [400, "PUT", { body: "x", headers: { "x-holdfast-hash": "0".repeat(64) } }],
      [413, "PUT", { body: "more than ten bytes" }],
      [401, "PUT", { token: null }],
      [204, "DELETE", {}],
    ];
    for (const [status, method, options] of requests) assert.equal((await site.server.object(method, "refusing/a", options)).status, status);
    await hook.assertDelivers({ a: "created deleted" });
  });

  test("an event names its writer", async () => {
    const issuer = new Issuer();
    const rules = `${USER_RULES}[[allow]]\nprefix = "public/"\nanonymous = true\nverbs = ["create"]`;
    const [hook] = await Promise.all([Hook.create(site, "actors"), site.configure("actors", rules), issuer.register(site.cli)]);
    const token = issuer.token("ann");
    await site.server.object("PUT", "actors/public/a", { token: null });
    await site.server.object("PUT", "actors/users/ann/a", { token });
    const ann = new Store({ bucket: "actors", endpoints: site.server.url, token });
    const url = await ann.signedUrl("users/ann/signed", { verbs: ["create"] }).finally(() => ann.close());
    assert.equal((await fetch(url, { method: "PUT" })).status, 200);
    const actors = Object.fromEntries((await hook.delivered(3)).map(({ data }) => [data.key, data.actor]));
    assert.deepEqual(actors, { "public/a": "anonymous", "users/ann/a": "user:default:ann", "users/ann/signed": "user:default:ann" });
  });

  test("64 writers of one key get one event for each committed write", async (t) => {
    const hook = await Hook.create(site, "hot");
    const versions = [];
    // After a change of leader, a busy key may no longer remember whether a write took effect. Each write has its own size.
    const unknownSizes = new Set();
    await forEachNumber(256, async (size) => {
      const { status, headers, text } = await site.servers[size % 3].object("PUT", "hot/key", { body: "x".repeat(size) });
      if (status === 200) versions.push(JSON.parse(headers.get("etag")));
      else if (JSON.parse(text).code === "outcome-unknown") unknownSizes.add(size);
      else assert.equal(status, 429, text);
    }, 64);
    t.diagnostic(`${versions.length} of 256 writes were accepted without a retry`);
    const latest = JSON.parse((await site.server.object("HEAD", "hot/key")).headers.get("etag"));
    const hasArrived = (version) => hook.receiver.events.some(({ data }) => data.object.version === version);
    await until("each accepted write has an event", () => [...versions, latest].every(hasArrived));
    await hook.untilQueued("pending", 0);
    const events = bySequence(hook.receiver.events);
    const objects = events.map(({ data }) => data.object);
    assert.deepEqual(objects.filter(({ size }) => !unknownSizes.has(size)).map(({ version }) => version).sort(), versions.sort());
    assert.equal(new Set(objects.map(({ size }) => size)).size, events.length);
    assert.equal(new Set(events.map(({ data }) => data.sequence)).size, events.length);
    assert.equal(events.findLastIndex(({ type }) => type === "object.created"), 0);
    assert.equal(`"${events.at(-1).data.object.version}"`, (await site.server.object("HEAD", "hot/key")).headers.get("etag"));
  });
});
