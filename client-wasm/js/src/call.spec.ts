import assert from "node:assert/strict";
import { test } from "node:test";

import { Client } from "./client.js";
import { coreFromBase64 } from "./core-from-base64.js";
import { CoreHandle } from "./core-host.js";
import { Core } from "./generated/core.js";
import { Hasher } from "./hasher.js";
import { limitsOf } from "./limits.js";
import { BUNDLED } from "./parts/bundled.js";
import { PeerDouble } from "./peer-double.js";
import { PlatformTransport } from "./platform-transport.js";
import { run } from "./run.js";

test("a node is never waited for longer than nodes work on one request", async (context) => {
  const cluster = await PeerDouble.start(1);
  context.after(() => cluster.stop());
  const { urls } = cluster;
  const client = new Client(coreFromBase64, BUNDLED.engine, new CoreHandle(urls), new Hasher(), new PlatformTransport(undefined));
  const begin = context.mock.method(Core.prototype, "begin");
  const operation = {
    path: "holdfast.v1.Cluster/Status", bucket: "b", key: "", workMs: 1e9,
    encode: () => new Uint8Array(), read: () => "done",
  };
  assert.equal(await run(client, operation, limitsOf(5_000)), "done");
  assert.equal(begin.mock.calls[0]?.arguments[5], 60_000);
});
