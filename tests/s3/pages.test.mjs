// What a web page may do on an open node. An RPC counts as administrative unless it is listed here.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { Server } from "../harness/server.mjs";
import { Receiver } from "../hooks/harness/receiver.mjs";
import { RPCS } from "../limits/schema.mjs";
import { ADMIN, Bucket, MATRIX, requestOf } from "./harness/calls.mjs";
import { isolateClients } from "./harness/clients.mjs";
import { answers } from "./harness/objects.mjs";
import { FORBIDDEN, OK, rpc, validFields } from "./harness/rpc.mjs";
import { encodeForm, send, Wire } from "./harness/wire.mjs";

const [FOREIGN, APP, LISTED] = ["foreign", "app", "admin"].map((name) => ({ origin: `https://${name}.test`, "sec-fetch-site": "cross-site" }));
const ON_OBJECTS = /^(Objects|Metadata|Chunks|Streams|Watch|Folders|Shares(?!\/(Export|Import))|Search|Grants(?!\/(Explain|Export|Import))|Versions(?!\/Expire))\/|^Usage\/Get$|^Access\/(Sign|CreateSigner)$/;
const OPEN = ["Cluster/Topology", "Cluster/Status", "Access/ListBuckets"];

test("pages", async (t) => {
  isolateClients();
  const scope = Scope.of(t);
  const receiver = await Receiver.start(scope);
  const server = await Server.start(scope, "node", { flags: [`--hook-hosts=${receiver.address}`, `--admin-origins=${LISTED.origin}`] });
  const [{ url }, hook] = [server, { name: "hook", bucket: "hooked", url: receiver.url }];
  await Promise.all([
    answers(rpc(url, "Hooks/Put", { hook }, LISTED), OK),
    answers(rpc(url, "Access/PutBucket", { name: "app", config: `cors_origins = ["${APP.origin}"]\nversioning = true` }), OK),
    answers(send("PUT", `${url}/${Bucket}`, { headers: LISTED }), "200"),
  ]);

  await t.test("a foreign page makes no administrative RPC, and is told the flag", async () => {
    for (const { name } of RPCS.filter(({ name }) => !ON_OBJECTS.test(name) && !OPEN.includes(name))) {
      const { outcome, body } = await rpc(url, name, { name: hook.name, bucket: Bucket, hook }, FOREIGN);
      assert.match(`${name}: ${outcome} ${body}`, /: grpc 7 .*--admin-origins/);
    }
    for (const origin of ["null", `${LISTED.origin}.test`, "http://admin.test", url.slice(0, -1), `http://${receiver.address}`]) {
      await answers(rpc(url, "Hooks/Test", hook, { origin, "sec-fetch-site": "same-site", authorization: "Bearer any" }), FORBIDDEN);
    }
    await answers(rpc(url, "Hooks/Test", hook, { origin: "http://rebound.test", host: "rebound.test" }), FORBIDDEN);
    assert.deepEqual(receiver.requests, []);
  });

  await t.test("nor an administrative S3 call, signed or not", async () => {
    const wire = new Wire(url, { accessKeyId: "demo", secretAccessKey: "demo" });
    for (const call of Object.keys(MATRIX).filter((call) => MATRIX[call].allowed === ADMIN || call === "createBucket")) {
      const { method, path, body, headers: { authorization, ...headers } } = await requestOf(wire, call);
      for (const signature of [{ authorization }, {}]) {
        const answer = await send(method, url + path, { body, headers: { ...headers, ...signature, ...FOREIGN } });
        assert.match(`${call}: ${answer.outcome} ${answer.body}`, /: 403 AccessDenied .*--admin-origins/s);
      }
    }
  });

  await t.test("programs, the console and listed pages administer", async () => {
    for (const headers of [{}, LISTED, { origin: url }, { origin: "https://proxy.test", "sec-fetch-site": "same-origin" }]) {
      await answers(rpc(url, "Hooks/Test", hook, headers), OK);
    }
  });

  await t.test("any page reads the status, lists buckets and uses objects", async () => {
    for (const name of [...OPEN, "Objects/Put", "Objects/Get"]) await answers(rpc(url, name, { bucket: Bucket, key: "cat" }, FOREIGN), OK);
    for (const api of ["", "/o"]) await answers(send("PUT", `${url}${api}/${Bucket}/cat`, { headers: FOREIGN }), "200");
  });

  await t.test("cors_origins keeps other pages out of a bucket", async () => {
    await server.put("app/cat", "meow");
    const [form, batch] = [await encodeForm({ key: "cat" }, "hiss"), { body: "<Delete><Object><Key>cat</Key></Object></Delete>" }];
    for (const [method, path, { headers, body } = {}] of [
      ...["/app", "/o/app"].flatMap((bucket) => [["GET", bucket], ...["GET", "PUT", "DELETE"].map((method) => [method, `${bucket}/cat`])]),
      ["POST", "/app", form],
      ["POST", "/app?delete", batch],
      ["POST", "/app/cat?uploads"],
      ["PUT", `/${Bucket}/copy`, { headers: { "x-amz-copy-source": "app/cat" } }],
    ]) {
      const { outcome } = await send(method, url + path, { headers: { ...headers, ...FOREIGN }, body });
      assert.match(`${method} ${path}: ${outcome}`, /: (403|200 AccessDenied)/);
    }
    const admitted = [];
    for (const { name } of RPCS.filter(({ name }) => ON_OBJECTS.test(name))) {
      const { body } = await rpc(url, name, validFields(name, "app", "cat"), FOREIGN);
      if (!body.includes("origin")) admitted.push(`${name}: ${body}`);
    }
    assert.deepEqual(admitted, []);
    assert.equal((await send("GET", `${url}/app/cat`, { headers: APP })).body, "meow");
    await answers(send("DELETE", `${url}/o/app/cat`, { headers: APP }), "204");
  });
});
