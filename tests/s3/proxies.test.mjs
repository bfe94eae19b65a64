// Signatures cover the host, its port and the path, so the recipes in docs/deploy must preserve them.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Readable } from "node:stream";
import { test } from "node:test";

import { startCaddy } from "../harness/caddy.mjs";
import { startNginx } from "../harness/nginx.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { caddyRecipe, recipe } from "../browser/proxy/configurations.mjs";
import { Cluster, DOMAIN } from "./harness/cluster.mjs";
import { answers, assertBytes, MIB, uploadParts } from "./harness/objects.mjs";
import { send, Wire } from "./harness/wire.mjs";

test("proxies", async (t) => {
  const cluster = await Cluster.start(t, { nodes: 3 });
  for (const [Bucket, start, configure] of [["nginx", startNginx, recipe("http")], ["caddy", startCaddy, caddyRecipe]]) {
    await t.test(`signed requests pass the ${Bucket} recipe`, async (t) => {
      const [scope, port] = [Scope.of(t), await freePort()];
      const [endpoint, host] = [`http://127.0.0.1:${port}`, `${Bucket}.${DOMAIN}:${port}`];
      const configuration = await configure(cluster.nodes, port);
      await start(scope, scope.folder, configuration.replace(`${endpoint} {`, `${endpoint}, http://${host} {`));
      const [s3, wire] = [cluster.sdk(0, { endpoint }), new Wire(endpoint, cluster.admin)];
      const [name, bytes] = [{ Bucket, Key: "a//b +ü" }, randomBytes(2 * MIB)];
      await s3.createBucket({ Bucket });
      await s3.putObject({ ...name, Body: Readable.from([bytes]), ContentLength: bytes.length, Metadata: { a_b: "c" } });
      assert.deepEqual((await assertBytes(s3, name, bytes)).Metadata, { a_b: "c" });
      const { Location } = await s3.completeMultipartUpload(await uploadParts(s3, { Bucket, Key: "parts" }, ["meow"]));
      assert.equal(Location, `${endpoint}/${Bucket}/parts`);
      await answers(send("GET", wire.presign("GET", `/${Bucket}/parts`)), "200");
      assert.equal((await wire.send("GET", "/parts", { headers: { host } })).body, "meow");
    });
  }
});
