// The environment variables that configure a test file.

import { resolve } from "node:path";
import { fileURLToPath } from "node:url";

/** Absolute path of the `node` executable under test. */
export let binary = resolve(process.env.HOLDFAST_NODE_BIN || fileURLToPath(new URL("../../target/debug/node", import.meta.url)));

/**
 * Replaces `binary` for every module that imports it. A benchmark calls this before it starts a node.
 * @param {string} path
 */
export function selectBinary(path) {
  binary = resolve(path);
}

/** Whether to use the large sizes and counts. */
export const full = process.env.HOLDFAST_FULL === "1";

/** The seed of the pauses of one node in each cluster. Without it no node is slowed. */
export const slowNodeSeed = process.env.HOLDFAST_SLOW_NODE;
