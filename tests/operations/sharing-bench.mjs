// Measures a read through a grant, and a search of 100,000 objects. Run it by hand: docs/performance.md has the results.

import assert from "node:assert/strict";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { Benchmark, secondsOf } from "../bench/driver.mjs";
import { cpuPerOperation } from "../bench/requests.mjs";
import { createSecrets } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber, startServers, USER_RULES } from "../harness/server.mjs";

const bench = Benchmark.fromCommandLine({ summary: "Measures a read through a grant, and a search, on one node and on three.", rounds: 31 });
const OBJECTS = bench.size({ full: 100_000, smoke: 100 });
const SEARCH_ROUNDS = 7;

for (const count of [1, 3]) {
  const cluster = count === 1 ? "one node" : `${count} nodes`;
  const scope = new Scope();
  const issuer = new Issuer();
  const flags = ["--registry-dir=registry", `--replication=${count}`, "--user-rate=1000000"];
  const servers = await startServers(scope, count, { secrets: await createSecrets(scope), flags });
  const [server] = servers;
  await issuer.register(server.cli);
  await server.cli.run("bucket", "create", "b", await server.cli.file(USER_RULES.replace('"read"', '"read", "grant"')));
  const ann = new Store({ bucket: "b", endpoints: server.url, token: issuer.token("ann") });
  await ann.put("users/ann/file", new Uint8Array(1024));
  const { id } = await ann.grants.create("users/ann/", { to: { user: "bob" }, role: "viewer" });
  const read = (token) => cpuPerOperation(servers, async () => assert.equal((await server.object("GET", "b/users/ann/file", { token })).status, 200));
  const reads = { grant: read(`hfa_b_${id}_${issuer.token("bob")}`), plain: read(issuer.token("ann")) };
  await bench.compare(`CPU per read on ${cluster}, µs`, reads, { warmUp: true });

  await forEachNumber(OBJECTS, (number) => ann.put(`users/ann/IMG_${number}.jpg`, "x"), 1000);
  const search = async () => assert.equal((await ann.find("users/ann/", { sort: "newest" })).objects.length, 50);
  bench.printSamples(`The newest 50 of ${OBJECTS} on ${cluster}`, { Seconds: await bench.repeat(() => secondsOf(search), { rounds: SEARCH_ROUNDS }) });
  ann.close();
  await scope.close();
}
