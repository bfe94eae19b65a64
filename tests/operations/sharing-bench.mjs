// Measures a read through a grant, and a search of 100,000 objects. Run it by hand: docs/performance.md has the results.

import assert from "node:assert/strict";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { createSecrets } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber, startServers, USER_RULES } from "../harness/server.mjs";
import { compare, nanosecondsOf, quantile } from "./costs.mjs";

for (const count of [1, 3]) {
  const [scope, issuer] = [new Scope(), new Issuer()];
  const flags = ["--registry-dir=registry", `--replication=${count}`, "--user-rate=1000000"];
  const servers = await startServers(scope, count, { secrets: await createSecrets(scope), flags });
  const [server] = servers;
  await issuer.register(server.cli);
  await server.cli.run("bucket", "create", "b", await server.cli.file(USER_RULES.replace('"read"', '"read", "grant"')));
  const ann = new Store({ bucket: "b", endpoints: server.url, token: issuer.token("ann") });
  await ann.put("users/ann/file", new Uint8Array(1024));
  const { id } = await ann.grants.create("users/ann/", { to: { user: "bob" }, role: "viewer" });
  const cluster = { nanoseconds: () => servers.reduce((sum, { program }) => sum + nanosecondsOf(program), 0) };
  const read = (token) => [cluster, async () => assert.equal((await server.object("GET", "b/users/ann/file", { token })).status, 200)];
  await compare(`${count} nodes, through a grant ÷ plain`, [`hfa_b_${id}_${issuer.token("bob")}`, issuer.token("ann")].map(read), { pairs: 31 });

  await forEachNumber(100_000, (number) => ann.put(`users/ann/IMG_${number}.jpg`, "x"), 1000);
  const times = [];
  for (let round = 0; round < 7; round++) {
    const began = performance.now();
    assert.equal((await ann.find("users/ann/", { sort: "newest" })).objects.length, 50);
    times.push(performance.now() - began);
  }
  console.log(`${count} nodes, the newest 50: median ${Math.round(quantile(times, 0.5))} ms`);
  ann.close();
  await scope.close();
}
