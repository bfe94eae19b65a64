// The recipes in docs/deploy skip a node that is cut off from its peers. The nodes are stand-ins.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import http2 from "node:http2";
import { test } from "node:test";

import { caddyRecipe, recipe } from "../browser/proxy/configurations.mjs";
import { startCaddy } from "../harness/caddy.mjs";
import { startHaproxy } from "../harness/haproxy.mjs";
import { startNginx } from "../harness/nginx.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { until } from "../harness/wait.mjs";

test("Caddy skips a node without a quorum", async (t) => {
  const scope = Scope.of(t);
  const port = await freePort();
  await startCaddy(scope, scope.folder, await caddyRecipe(await startNodes(scope, http2), port));
  await until("the node is skipped", () => isSkipped(`http://127.0.0.1:${port}`));
});

test("HAProxy skips a node without a quorum", async (t) => {
  const scope = Scope.of(t);
  const { cleartextUrl } = await startHaproxy(scope, await startNodes(scope, http), "", (text) => text.replace(/ ssl crt .*/, ""));
  await until("the node is skipped", () => isSkipped(cleartextUrl));
});

for (const [listener, protocol] of Object.entries({ http, grpc: http2 })) {
  test(`nginx skips a node without a quorum once /${listener} is polled`, async (t) => {
    const scope = Scope.of(t);
    const port = await freePort();
    const nodes = await startNodes(scope, protocol);
    const configuration = await recipe(listener)(nodes, port);
    // `fetch` has no cleartext HTTP/2.
    await startNginx(scope, scope.folder, configuration.replace(" http2;", ";"));
    assert(!(await isSkipped(`http://127.0.0.1:${port}`)));
    const checks = configuration.match(/(?<=^ +listen )[\d.:]+/gm).at(-1);
    for (const _ of nodes) assert.equal((await fetch(`http://${checks}/${listener}`)).status, 200);
    assert(await isSkipped(`http://127.0.0.1:${port}`));
  });
}

/** Three servers that answer with their state. */
function startNodes(scope, protocol) {
  const start = async (state) => {
    const server = protocol.createServer(({ url }, response) => {
      response.writeHead(state === "cut off" && url === "/readyz?quorum=true" ? 503 : 200).end(state);
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    scope.defer(() => server.close());
    return { address: `127.0.0.1:${server.address().port}` };
  };
  return Promise.all(["healthy", "cut off", "healthy"].map(start));
}

/** Caddy chooses among idle nodes at random, so a few requests would prove nothing. */
async function isSkipped(url) {
  for (let count = 0; count < 50; count++) {
    if ((await (await fetch(url)).text()) !== "healthy") return false;
  }
  return true;
}
