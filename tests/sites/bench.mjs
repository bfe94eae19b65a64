// A node's CPU time per site request, over that per public get of the same bytes.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Agent } from "node:http";

import { Benchmark } from "../bench/driver.mjs";
import { cpuPerOperation, OPERATIONS } from "../bench/requests.mjs";
import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { Server } from "../harness/server.mjs";
import { deploy, scriptOf, storedReleases, visit } from "./sites.mjs";

const bench = Benchmark.fromCommandLine({ summary: "Compares a site's requests with public gets.", rounds: 41 });
const operations = bench.size({ full: OPERATIONS, smoke: 32 });
const scope = new Scope();
const node = await Server.start(scope, "node", { secrets: await createSecrets(scope), flags: ["--user-rate=1000000"] });
const agent = new Agent({ keepAlive: true });
scope.defer(() => agent.destroy());
const text = (kib) => randomBytes(kib * 512).toString("hex");
await deploy(node, { "index.html": text(1), "about.html": text(1), [scriptOf(1)]: text(64) }, "--fallback=index.html");
const [id] = await storedReleases(node);
await node.cli.run("bucket", "create", "copies", await node.cli.file("public_read = true"));

const side = (host, path) => {
  const load = async () => assert.equal((await visit(node, path, { agent, host, "accept-encoding": "gzip" })).status, 200);
  return cpuPerOperation([node], load, { operations });
};
for (const [name, path, file] of [
  ["1 KiB index page", "/", "index.html"],
  ["64 KiB script", `/${scriptOf(1)}`, scriptOf(1)],
  ["1 KiB page without its .html", "/about", "about.html"],
  ["1 KiB fallback page", "/route", "index.html"],
]) {
  // A release's files are public only at the site's domain.
  await node.cli.run("cp", `www/releases/${id}.gz/${file}`, `copies/${file}`);
  const sides = { site: side("www.localhost", path), "public get": side(node.address, `/o/copies/${file}`) };
  await bench.compare(`CPU per ${name}, µs`, sides, { warmUp: true });
}
await scope.close();
