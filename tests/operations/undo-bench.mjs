// Measures what versions cost, as ratios of the node's CPU time. With the variable BASELINE, the path of a binary without
// versions, it also compares a bucket without them. Run it by hand: docs/performance.md has the results.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { Agent, request } from "node:http";
import { text } from "node:stream/consumers";

import { Cli } from "../browser/harness/cli.mjs";
import { StorageNode } from "../browser/harness/cluster.mjs";
import { Scope } from "../browser/harness/scope.mjs";
import { untilServing } from "../browser/harness/wait.mjs";
import { BINARY, forEachNumber } from "./site.mjs";

// Many short turns, so that a noisy machine slows both sides alike.
const PAIRS = 61;
const OPERATIONS = 320;
const KEYS = 200;
const BODY = randomBytes(1024);

const scope = new Scope();
const agent = new Agent({ keepAlive: true });

async function start(name, binary) {
  const node = await StorageNode.create(scope, name, []);
  const program = node.spawn(binary);
  await untilServing(program, `${node.url}/readyz`);
  const tasks = `/proc/${program.pid}/task`;
  return {
    cli: new Cli(scope, binary, node.url),
    nanoseconds: () => readdirSync(tasks).reduce((sum, task) => sum + Number.parseInt(readFileSync(`${tasks}/${task}/schedstat`, "utf8"), 10), 0),
    async send(method, path) {
      const sent = (resolve, reject) => request(`${node.url}/o/${path}`, { method, agent }, resolve).on("error", reject).end(method === "PUT" ? BODY : undefined);
      const response = await new Promise(sent);
      assert.equal(response.statusCode, 200, await text(response));
    },
  };
}

/** Each side is a node and one operation. They take turns. */
async function compare(name, sides, width = 16) {
  const ratios = [];
  for (let pair = 0; pair <= PAIRS; pair++) {
    const costs = [];
    for (const side of pair % 2 ? [0, 1] : [1, 0]) {
      const [node, operation] = sides[side];
      const before = node.nanoseconds();
      await forEachNumber(width === 1 ? OPERATIONS / 8 : OPERATIONS, (number) => operation(node, number, pair), width);
      costs[side] = node.nanoseconds() - before;
    }
    if (pair > 0) ratios.push(costs[0] / costs[1]);
  }
  ratios.sort((a, b) => a - b);
  console.log(`${name}: median ${ratios[PAIRS >> 1].toFixed(2)}, quartiles ${ratios[PAIRS >> 2].toFixed(2)} and ${ratios[(3 * PAIRS) >> 2].toFixed(2)}`);
}

const overwrite = (bucket) => (node, number) => node.send("PUT", `${bucket}/${number % KEYS}`);
const putAndGet = (node, number) => overwrite("plain")(node, number).then(() => node.send("GET", `plain/${number % KEYS}`));

const node = await start("node", BINARY);
if (process.env.BASELINE) {
  await compare("without versions ÷ baseline", [node, await start("baseline", process.env.BASELINE)].map((side) => [side, putAndGet]));
}
for (const bucket of ["kept", "deep", "flat"]) await node.cli.run("bucket", "set", bucket, await node.cli.file("versioning = true"));
await compare("versioned ÷ plain overwrite", [[node, overwrite("kept")], [node, overwrite("plain")]]);

await forEachNumber(10_000, () => node.send("PUT", "deep/key"));
await node.send("PUT", "flat/key");
await compare("get, 10,000 versions ÷ one", ["deep", "flat"].map((bucket) => [node, () => node.send("GET", `${bucket}/key`)]));
await compare("listing, 10,000 versions ÷ one", ["deep", "flat"].map((bucket) => [node, () => node.send("GET", bucket)]));
// One at a time, since the puts of one key cannot overlap.
await forEachNumber((OPERATIONS / 8) * (PAIRS + 1), (number) => node.send("PUT", `flat/${number}`));
const putOnce = (_, number, pair) => node.send("PUT", `flat/${pair * (OPERATIONS / 8) + number}`);
await compare("put, 10,000 versions ÷ one", [[node, () => node.send("PUT", "deep/key")], [node, putOnce]], 1);
agent.destroy();
await scope.close();
