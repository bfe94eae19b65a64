// The floods of tests/limits in the background, beside the link. They have a thread of their own, or they would delay
// the link's timers and slow it down.

import assert from "node:assert/strict";
import { once } from "node:events";
import { Worker } from "node:worker_threads";

import { ACCOUNTS, prepareAccount } from "../../limits/accounts.mjs";
import { mib } from "../../limits/memory.mjs";

/** Resolves to a function that stops the floods, and resolves to a summary. */
export async function startFloods(scope, node) {
  const accounts = await Promise.all(ACCOUNTS.map((name) => prepareAccount(node, name)));
  const workerData = { port: node.port, ca: node.ca, accounts, accessKeyId: await node.createKey() };
  const worker = new Worker(new URL("flood-worker.mjs", import.meta.url), { workerData });
  scope.defer(() => worker.terminate());
  await once(worker, "message");
  const ended = once(worker, "message");
  return async () => {
    worker.postMessage("stop");
    const [{ waves, bytes }] = await ended;
    assert(bytes > 0, "the floods sent nothing");
    return `meanwhile ${waves} waves of floods sent ${mib(bytes)}`;
  };
}
