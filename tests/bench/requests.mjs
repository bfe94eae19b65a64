// The workloads that several benchmarks share: small requests to an open node, and their cost in the nodes' CPU time.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Agent, request } from "node:http";
import { text } from "node:stream/consumers";

import { Cli } from "../harness/cli.mjs";
import { StorageNode } from "../harness/cluster.mjs";
import { forEachNumber } from "../harness/server.mjs";
import { binary as selectedBinary } from "../harness/settings.mjs";
import { cpuCounter, longCpuCounter } from "./processes.mjs";

/** Many short rounds, so that a noisy machine slows both sides alike. */
export const SHORT_ROUNDS = 61;
/** The operations of one short round. */
export const OPERATIONS = 320;
const KEYS = 200;
const BODY = randomBytes(1024);

export const overwrite = (node, bucket) => (number) => node.send("PUT", `${bucket}/${number % KEYS}`);
export const get = (node, bucket) => (number) => node.send("GET", `${bucket}/${number % KEYS}`);

/** Starts a node without authentication. Its `send` takes a path below `/o/`, and puts 1 KiB by default. */
export async function startOpenNode(scope, name, { binary = selectedBinary, flags = [] } = {}) {
  const node = await StorageNode.create(scope, name, flags);
  await node.start(binary);
  return { url: node.url, program: node.program, cli: new Cli(scope, binary, node.url), send: objectSender(scope, node.url) };
}

/** Returns a function that sends a request on a kept connection, and resolves to the text of a success. */
export function objectSender(scope, url, headers) {
  const agent = new Agent({ keepAlive: true });
  scope.defer(() => agent.destroy());
  return async (method, path, body = method === "PUT" ? BODY : undefined) => {
    const response = await new Promise((resolve, reject) => request(`${url}/o/${path}`, { method, agent, headers }, resolve).on("error", reject).end(body));
    const answer = await text(response);
    assert(response.statusCode < 300, `${response.statusCode}: ${answer}`);
    return answer;
  };
}

/**
 * A side whose sample is the microseconds of CPU that `nodes` spend on one `operation`, which takes its own number and the round's.
 * `settle` waits for a round's background work.
 */
export function cpuPerOperation(nodes, operation, { operations = OPERATIONS, inFlight = 16, settle } = {}) {
  return async (round) => {
    const cpuMs = cpuCounter(nodes);
    await forEachNumber(operations, (number) => operation(number, round), inFlight);
    await settle?.();
    return (1000 * cpuMs()) / operations;
  };
}

/** Resolves to the microseconds of CPU that `nodes` spend on a put of 1 KiB, while each of `stores` writes back to back. */
export async function cpuPerTimedPut(nodes, { stores, prefix, seconds }) {
  const cpuSeconds = longCpuCounter(nodes);
  const end = performance.now() + seconds * 1000;
  const body = new Uint8Array(1024);
  let puts = 0;
  await Promise.all(stores.map(async (store) => {
    while (performance.now() < end) await store.put(`${prefix}${puts++ % 2_000}`, body);
  }));
  return (cpuSeconds() * 1e6) / puts;
}
