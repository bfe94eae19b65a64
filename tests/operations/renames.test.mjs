// Renames that race through different nodes.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { Scope } from "../harness/scope.mjs";
import { startServers } from "../harness/server.mjs";

test("of two renames of one source, one succeeds and leaves one object", async (t) => {
  const scope = Scope.of(t);
  const [server, ...others] = await startServers(scope, 3);
  const stores = others.map(({ url }) => new Store({ bucket: "b", endpoints: url, endpointsOnly: true }));
  for (const store of stores) scope.defer(() => store.close());
  for (let round = 0; round < 20; round++) {
    await server.put("b/source", "x");
    const outcomes = await Promise.all(stores.map((store, at) => store.rename("source", `${at}`).then(() => "ok", ({ code }) => code)));
    assert.match(outcomes.toSorted().join(), /^(not-found|condition-failed),ok$/);
    const winner = `${outcomes.indexOf("ok")}`;
    assert.deepEqual((await server.list("b")).map(({ key }) => key), [winner]);
    await stores[0].delete(winner);
  }
});
