// Compares what operations cost a node, in CPU time and in written bytes. Needs Linux.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { Agent, request } from "node:http";
import { text } from "node:stream/consumers";

import { Cli } from "../harness/cli.mjs";
import { StorageNode } from "../harness/cluster.mjs";
import { forEachNumber } from "../harness/server.mjs";
import { untilServing } from "../harness/wait.mjs";

// Many short turns, so that a noisy machine slows both sides alike.
export const PAIRS = 61;
export const OPERATIONS = 320;
const KEYS = 200;
const BODY = randomBytes(1024);

export const overwrite = (bucket) => (node, number) => node.send("PUT", `${bucket}/${number % KEYS}`);
export const get = (bucket) => (node, number) => node.send("GET", `${bucket}/${number % KEYS}`);

export function nanosecondsOf({ pid }) {
  const tasks = `/proc/${pid}/task`;
  return readdirSync(tasks).reduce((sum, task) => sum + Number.parseInt(readFileSync(`${tasks}/${task}/schedstat`, "utf8"), 10), 0);
}

export async function startMeasured(scope, name, binary, flags = []) {
  const node = await StorageNode.create(scope, name, flags);
  const program = node.spawn(binary);
  await untilServing(program, `${node.url}/readyz`);
  const agent = new Agent({ keepAlive: true });
  scope.defer(() => agent.destroy());
  return {
    url: node.url,
    cli: new Cli(scope, binary, node.url),
    nanoseconds: () => nanosecondsOf(program),
    writtenBytes: () => Number(readFileSync(`/proc/${program.pid}/io`, "utf8").match(/^write_bytes: (\d+)/m)[1]),
    async send(method, path, body = method === "PUT" ? BODY : undefined) {
      const sent = (resolve, reject) => request(`${node.url}/o/${path}`, { method, agent }, resolve).on("error", reject).end(body);
      const response = await new Promise(sent);
      const answer = await text(response);
      assert(response.statusCode < 300, `${response.statusCode}: ${answer}`);
      return answer;
    },
  };
}

/** Each side is a node and one operation. They take turns, and `settle` waits for a turn's background work. */
export async function compare(name, sides, { width = 16, pairs = PAIRS, operations = OPERATIONS, settle } = {}) {
  const turns = [];
  for (let pair = 0; pair <= pairs; pair++) {
    const costs = [];
    for (const side of pair % 2 ? [0, 1] : [1, 0]) {
      const [node, operation] = sides[side];
      const before = node.nanoseconds();
      await forEachNumber(operations, (number) => operation(node, number, pair), width);
      await settle?.();
      costs[side] = node.nanoseconds() - before;
    }
    if (pair > 0) turns.push(costs);
  }
  const ratio = (share) => quantile(turns.map(([a, b]) => a / b), share).toFixed(2);
  const micros = (side) => Math.round(quantile(turns.map((costs) => costs[side]), 0.5) / operations / 1000);
  console.log(`${name}: median ${ratio(0.5)}, quartiles ${ratio(0.25)} and ${ratio(0.75)} (${micros(0)} and ${micros(1)} µs each)`);
}

export const quantile = (values, share) => values.toSorted((a, b) => a - b)[Math.floor(share * values.length)];
