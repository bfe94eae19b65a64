// The floods' table of routes has every RPC of the .proto files and every request of tus, under a path that the node serves.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { SecuredNode } from "../harness/secured-node.mjs";
import { binary } from "../harness/settings.mjs";
import { prepareAccount } from "./accounts.mjs";
import { Http2Exchange } from "./exchanges.mjs";
import { routesOf } from "./routes.mjs";
import { RPCS } from "./schema.mjs";

test("every RPC has a row, and is served", async (t) => {
  const scope = Scope.of(t);
  const node = await SecuredNode.start(scope, binary);
  const routes = await routesOf(node, await prepareAccount(node, "user"));
  const session = node.session();
  scope.defer(() => session.destroy());
  for (const { name } of RPCS) {
    const route = routes.find((route) => route.name === name);
    assert(route, `routes.mjs has no row for ${name}`);
    // 12 is UNIMPLEMENTED.
    assert.match(`${name}: ${await statusOf(session, route)}`, /: (200|grpc (?!12)\d+)$/);
  }

  // A flood that is refused for its headers would test nothing.
  const tusRoutes = routes.filter(({ name }) => name.startsWith("tus "));
  const statuses = {};
  for (const route of tusRoutes) statuses[route.method] = await statusOf(session, { ...route, ...(await route.prepare?.()) });
  assert.deepEqual(statuses, { OPTIONS: "204", POST: "201", PATCH: "204", HEAD: "200", DELETE: "204" });
});

async function statusOf(session, route) {
  const exchange = new Http2Exchange(session, route);
  await exchange.write(route.valid);
  exchange.end();
  await exchange.answered;
  exchange.abort();
  return exchange.status;
}
