// Slows one node of each cluster with short random pauses, for `cargo xtask soak slow-node`.
// `tests/src/slow_node.rs` does the same for the Rust tests.

import { createHash } from "node:crypto";
import { basename } from "node:path";

import { slowNodeSeed } from "./settings.mjs";

/** A pause, and the time between two, outlasts a few requests and stays far below a node's timeouts. */
const STEP_MS_MIN = 10;
const STEP_MS_MAX = 80;
const BOOTSTRAP_NODES_DEFAULT = 3;

/** The names of each cluster's nodes, in the order of their first starts. */
const clusters = new Map();

/** Slows the process that a `StorageNode` has just started, if the seed chooses it among the nodes of its registry. */
export function slowDownIfChosen({ scope, name, flags, program }) {
  const registry = flags.find((flag) => /^--(registry-dir|etcd)=/.test(flag));
  if (!slowNodeSeed || !registry) return;
  const cluster = `${scope.folder} ${registry}`;
  if (!clusters.has(cluster)) clusters.set(cluster, new Set());
  const names = [...clusters.get(cluster).add(name)];
  const count = Number(flags.findLast((flag) => flag.startsWith("--bootstrap-nodes="))?.split("=")[1] ?? BOOTSTRAP_NODES_DEFAULT);
  if (count === 1 || names[draw(0) % count] !== name) return;
  console.error(`${name} is slowed: HOLDFAST_SLOW_NODE=${slowNodeSeed}`);
  slowDown(program);
}

/** Pauses and resumes a program in turn until it ends, except while the test has frozen it. Node.js never signals a reaped child. */
export function slowDown(program) {
  const { kill } = program;
  let isFrozen = false;
  program.kill = (signal) => {
    if (signal === "SIGSTOP" || signal === "SIGCONT") isFrozen = signal === "SIGSTOP";
    return kill(signal);
  };
  const schedule = (step) => setTimeout(() => perform(step), STEP_MS_MIN + (draw(step) % (STEP_MS_MAX - STEP_MS_MIN)));
  const perform = (step) => {
    if (program.status !== undefined) return;
    if (!isFrozen) kill(step % 2 === 1 ? "SIGSTOP" : "SIGCONT");
    schedule(step + 1);
  };
  schedule(1);
}

/** The suite's name is part of the input, so one seed slows different nodes in different suites. */
function draw(step) {
  return createHash("sha256").update(`${slowNodeSeed} ${basename(process.argv[1])} ${step}`).digest().readUInt32BE();
}
